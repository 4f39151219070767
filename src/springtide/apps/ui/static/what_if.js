// The what-if form: more pods of one size, or a pasted manifest.

import { h } from "preact";
import { data, fetchWhatIf } from "ui/data.js";
import { planReport } from "ui/plan.js";
import { memoize, redraw, setView, view } from "ui/state.js";
import { adviceList, wantText } from "ui/waiting.js";
import {
  abbreviate,
  details,
  jobName,
  muted,
  problemText,
  segments,
  select,
  withCode,
} from "ui/widgets.js";

// A manifest stays out of the URL, and so out of the browser's history.
let manifest = "";
let submissions = 0;

export function whatIf() {
  const isManifest = view.input === "manifest";
  const [size, text] = isManifest ? ["", manifest] : [view.size, ""];
  return [
    segments("Input", [
      [{ input: "" }, "More pods", !isManifest],
      [{ input: "manifest" }, "A manifest", isManifest],
    ]),
    isManifest ? manifestForm() : podsForm(),
    h(
      "div",
      { "aria-live": "polite" },
      (size || text) && result(request(size, view.count ?? "1", view.for ?? "", text, submissions)),
    ),
  ];
}

function form(key, submit, ...fields) {
  const onSubmit = (event) => {
    event.preventDefault();
    submissions++;
    submit(Object.fromEntries(new FormData(event.target)));
    redraw();
  };
  return h("form", { key, class: "fields", onSubmit }, fields, h("button", null, "Plan"));
}

function podsForm() {
  const { resources } = data;
  const resource = resources.find((each) => each.name === view.resource) ?? resources[0];
  const field = (label, name, example, props) => {
    const input = { name, type: "number", min: 0, defaultValue: view[name] ?? example, ...props };
    return h("label", { key: name }, label, h("input", input));
  };
  const models = (data.models ?? []).filter((each) => each.resource === resource?.name);
  const model = models.find((each) => each.name === view.model);
  const options = (items) => items.map(({ name }) => [name, name]);
  const submit = (values) => {
    const amounts = [
      [resource?.name, values.devices],
      [resource?.memory, values.deviceMemory],
      ["cpu", values.cpu],
      ["memory", values.memory, "Gi"],
    ];
    const given = amounts.filter(([, amount]) => Number(amount) > 0);
    const size = given.map(([name, amount, unit = ""]) => `${name}=${amount}${unit}`).join(",");
    setView({ ...values, size: size || "cpu=0", for: values.model ?? "" });
  };
  return form(
    "pods",
    submit,
    field("Pods", "count", "8", { min: 1, max: 10_000, required: true }),
    resources.length > 1 && select("Resource", "resource", options(resources), resource.name),
    models.length > 1 &&
      select("Model", "model", [["", "Any"], ...options(models)], model?.name ?? ""),
    resource && field("Devices each", "devices", "1", { title: resource.name }),
    resource?.memory &&
      (!model || model.hamiType) &&
      field("Device memory, MiB", "deviceMemory", "", { placeholder: "All" }),
    field("CPUs each", "cpu", "2", { step: "any" }),
    field("Memory, GiB", "memory", "8", { step: "any" }),
  );
}

function manifestForm() {
  const props = { name: "manifest", rows: 8, required: true, spellcheck: false };
  return form(
    "manifest",
    (values) => {
      manifest = values.manifest;
    },
    h(
      "label",
      { class: "wide" },
      "Jobs or other workloads, as YAML or JSON",
      h("textarea", { ...props, defaultValue: manifest }),
    ),
  );
}

/** Returns a result that is filled in when the response arrives. */
const request = memoize((size, count, model, manifest, _submission) => {
  const pending = { readS: data.status.readS };
  fetchWhatIf(manifest ? { manifest } : { size, count, model }).then((response) => {
    Object.assign(pending, response);
    redraw();
  });
  return pending;
});

function result({ plan, jobs, error, readS }) {
  const warning = (text) => h("p", { class: "warning" }, text);
  if (!plan) return error ? warning(error) : muted("Planning…");
  const problems = plan.problems.filter((each) => each.isBlocking).map(problemText);
  return [
    readS !== data.status.readS && muted("The cluster has changed since this plan."),
    jobs.map(verdict),
    details("The plan for all pending pods, with these", [
      problems.length > 0 && warning(`Incomplete: ${abbreviate(problems)}`),
      planReport(plan),
    ]),
  ];
}

function verdict({ job, wants, answer, evidence, advice, provisional, remedy }) {
  const demand = wants.map(wantText).join(", ");
  return [
    h("h3", null, view.input === "manifest" ? jobName(job) : `A job of ${demand}`),
    h("p", { class: "lead" }, answer),
    evidence.length > 0 && h("p", null, evidence.join(" ")),
    adviceList(advice),
    provisional ? muted(["Incomplete: ", withCode(remedy)]) : !advice.length && withCode(remedy),
  ];
}
