// The what-if form: more pods of one size, or a pasted manifest.

import { h } from "preact";
import { foldedNotes, incompleteNotice, whyAnswers } from "ui/answers.js";
import { data, fetchWhatIf } from "ui/data.js";
import { reveal } from "ui/focus.js";
import { planReport } from "ui/plan.js";
import { redraw, setView, view } from "ui/state.js";
import { muted, plural, segments } from "ui/widgets.js";

const POD_FIELDS = {
  count: "8",
  resource: "",
  model: "",
  devices: "1",
  deviceMemory: "",
  cpu: "2",
  memory: "8",
};
// What is typed outlives the view. A manifest stays out of the URL, and so of the browser's history.
const typed = { ...POD_FIELDS, manifest: "" };
// The last question of each input, with the responses that have come.
const asked = { pods: undefined, manifest: undefined };
let linked = "";

const warning = (text) => h("p", { class: "warning" }, text);
const podFields = (values) =>
  Object.fromEntries(Object.keys(POD_FIELDS).map((name) => [name, values[name] ?? ""]));
const currentInput = () => (view.input === "manifest" ? "manifest" : "pods");
const chosenResource = () =>
  data.resources.find((each) => each.name === typed.resource) ?? data.resources[0];

export function whatIf() {
  followLink();
  const input = currentInput();
  return [
    segments("Input", [
      [{ input: "" }, "More pods", input === "pods"],
      [{ input: "manifest" }, "A manifest", input === "manifest"],
    ]),
    h(
      "form",
      { key: input, class: "fields", onSubmit },
      input === "pods" ? podsForm() : manifestForm(),
      h("button", null, "Check"),
    ),
    h(
      "div",
      { id: "what-if", class: "answer", tabindex: -1, "aria-live": "polite" },
      asked[input] && result(asked[input]),
    ),
  ];
}

/** The URL has the fields of the last question about pods, so a link asks it again. */
function followLink() {
  const fields = podFields(view);
  if (!view.count || JSON.stringify(fields) === linked) return;
  linked = JSON.stringify(fields);
  Object.assign(typed, fields);
  ask("pods");
}

function onSubmit(event) {
  event.preventDefault();
  if (currentInput() === "pods") {
    linked = "";
    setView(podFields(typed));
  } else {
    ask("manifest");
  }
  redraw();
}

function question(input) {
  if (input === "manifest") return { manifest: typed.manifest };
  const resource = chosenResource();
  const amounts = [
    [typed.resource || resource?.name, typed.devices],
    [resource?.memory, typed.deviceMemory],
    ["cpu", typed.cpu],
    ["memory", typed.memory, "Gi"],
  ];
  const size = amounts
    .filter(([name, amount]) => name && Number(amount) !== 0)
    .map(([name, amount, unit = ""]) => `${name}=${Number(amount) || amount}${unit}`)
    .join(",");
  return { size: size || "cpu=0", count: Number(typed.count), model: typed.model };
}

const isOutdated = (own) => JSON.stringify(own.question) !== JSON.stringify(question(own.input));

async function ask(input) {
  const own = { input, question: question(input), readS: data.status.readS };
  asked[input] = own;
  own.report = await fetchWhatIf("what-if", own.question);
  redraw();
  // Somebody who has gone on typing keeps the focus.
  if (asked[currentInput()] === own && !isOutdated(own)) reveal(document.getElementById("what-if"));
}

/** `resets` are the fields whose values may not suit the new one. */
function control(tag, name, { resets, ...props }, options) {
  const onInput = (event) => {
    Object.assign(typed, resets, { [name]: event.target.value });
    redraw();
  };
  const items = options?.map((each) => h("option", { value: each }, each || "Any"));
  return h(tag, { name, value: typed[name], onInput, ...props }, items);
}

function podsForm() {
  const resource = chosenResource();
  const models = (data.models ?? []).filter((each) => each.resource === resource?.name);
  const model = models.find((each) => each.name === typed.model);
  const field = (label, name, props) =>
    h("label", { key: name }, label, control("input", name, { type: "number", min: 0, ...props }));
  // A link may name a choice that this cluster lacks. The answer then says so.
  const choice = (label, name, names, props) => {
    const options = [...new Set([...names, typed[name] || names[0]])];
    return h("label", { key: name }, label, control("select", name, props, options));
  };
  const names = (items) => items.map((each) => each.name);
  return [
    field("Pods", "count", { min: 1, max: 10_000, required: true }),
    data.resources.length > 1 &&
      choice("Resource", "resource", names(data.resources), {
        value: typed.resource || resource.name,
        resets: { model: "", deviceMemory: "" },
      }),
    (models.length > 1 || typed.model) && choice("Model", "model", ["", ...names(models)], {}),
    resource && field("Devices each", "devices", { title: resource.name }),
    resource?.memory &&
      (!model || model.hamiType || typed.deviceMemory) &&
      field("Device memory, MiB", "deviceMemory", { placeholder: "All" }),
    field("CPUs each", "cpu", { step: "any" }),
    field("Memory, GiB", "memory", { step: "any" }),
  ];
}

function manifestForm() {
  const text = control("textarea", "manifest", { rows: 8, required: true, spellcheck: false });
  return h("label", { class: "wide" }, "Manifests as for kubectl apply, in YAML or JSON", text);
}

function result(own) {
  const { report } = own;
  if (!report) return muted("Checking…");
  const isOld = isOutdated(own);
  return [
    isOld && warning("Outdated: the input has changed since this answer. Check it again."),
    own.readS !== data.status.readS && muted("The cluster has changed since this answer."),
    h(
      "div",
      { class: isOld ? "outdated" : undefined },
      report.error ? warning(report.error) : [intro(report), whyAnswers(report), foldedPlan(own)],
    ),
  ];
}

function intro({ jobs, waiting, answers }) {
  if (waiting)
    return muted(`This adds no job. With it, the cluster has ${plural(waiting, "waiting job")}.`);
  return !jobs.length && !answers.length && muted("This adds no job, and no pod is pending.");
}

/** The plan for the whole cluster takes many times as long as the answer, so it waits to be opened. */
function foldedPlan(own) {
  const onToggle = async (event) => {
    own.isOpen = event.target.open;
    if (!own.isOpen || own.isPlanning || (own.plan && !own.plan.error)) return;
    own.isPlanning = true;
    Object.assign(own, {
      plan: await fetchWhatIf("what-if/plan", own.question),
      isPlanning: false,
    });
    redraw();
  };
  const show = (plan) => {
    if (plan.error) return warning(plan.error);
    const reports = [plan];
    return [
      incompleteNotice(reports, "Problems of the plan"),
      planReport(plan),
      foldedNotes(reports, "Notes on the plan"),
    ];
  };
  return h(
    "details",
    { key: own, open: own.isOpen, onToggle },
    h("summary", null, "The plan for all pending pods, with these"),
    own.plan ? show(own.plan) : muted("Planning…"),
  );
}
