// The banner that tells on every page what does not work in the cluster.

import { h } from "../core/dom.js";
import { about } from "../core/live.js";
import { notice } from "./panels.js";

export function outageBanner() {
  const failures = about()?.outage ?? [];
  const lines = failures.map(({ problem, effect }) =>
    h("p", null, h("b", null, problem), " ", effect),
  );
  return lines.length > 0 && h("div.outage", { key: "outage" }, notice("bad", lines));
}
