// Replaces only the parts of the page that have changed, so that a half-filled form stays.
const served = new Map([...document.querySelectorAll("[data-live]")].map((part) => [part, part.innerHTML]));
for (const status = document.querySelector("#live"); ; await new Promise((next) => setTimeout(next, 1000))) {
  try {
    if ((await (await fetch("/live")).json()).block === status.textContent) continue;
    const page = new DOMParser().parseFromString(await (await fetch(location.href)).text(), "text/html");
    for (const [part, before] of served) {
      const fresh = page.getElementById(part.id);
      served.set(part, fresh.innerHTML);
      if (fresh.innerHTML !== before || part === status) part.replaceChildren(...fresh.childNodes);
    }
  } catch {
    status.textContent = "Not live: reload the page to see why";
  }
}
