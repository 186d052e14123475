import { render } from "preact";

import { App } from "./app";
import { receiveRedirect } from "./provider";
import { followTabs } from "./token";
import "./style.css";
import "./content.css";

followTabs();
receiveRedirect();
const place = document.getElementById("page");
if (place) render(<App />, place);
