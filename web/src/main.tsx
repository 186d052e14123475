import { render } from "preact";

import { App } from "./app";
import { followTabs } from "./token";
import "./style.css";
import "./content.css";

followTabs();
const place = document.getElementById("page");
if (place) render(<App />, place);
