// Courses: the progress of students, their seats, and the work that they have left running.

import {path, send} from "../api.js";
import {askButton} from "../dialog.js";
import {h} from "../dom.js";
import {count, dateTime, moment, none, sentence} from "../format.js";
import {read} from "../live.js";
import {badge, empty, gauge, link, loaded, notice, tabs} from "../parts.js";
import {address} from "../route.js";
import {actionColumn, filters, tableCard} from "../table.js";

// The topic tells of steps and of the end of work, but not of its other states.
const freshness = {topics: ["courses"], seconds: 15};

/** @type {(percent: number) => Tone} */
const tone = (percent) => (percent < 40 ? "bad" : percent > 80 ? "good" : "warning");
const bar = (percent = 0) => gauge(percent / 100, `${percent}\u00a0%`, 0, tone(percent));
/** Narrower than a bar, so that a row has room for many exercises. */
const mark = (percent = 0) => badge(`${percent}\u00a0%`, tone(percent));

/** @param {string[]} [warnings] */
const notices = (warnings) => warnings?.map((warning) => notice("warning", sentence(warning)));

/** @param {Wire.CourseLesson} [lesson] */
const lessonText = (lesson) =>
  lesson && [moment(lesson.sinceUnixSeconds, dateTime), `, ${count(lesson.seats, "seat")}`];

/**
 * All steps of a course, each with how much of it a student has done.
 * @param {Wire.Course} course
 * @param {Wire.StudentProgress} student
 */
function stepsOf({exercises = []}, student) {
  return exercises.flatMap(({name: exercise, steps = []}, number) =>
    steps.map(({action, name, count: needed = 1, hint}, position) => ({
      id: `${exercise} ${position}`,
      exercise,
      title: [action, name].filter(Boolean).join(" "),
      done: student.exercises?.[number]?.done?.[position] ?? 0,
      needed,
      hint,
    })),
  );
}

/**
 * @param {Wire.Course} course
 * @param {Wire.StudentProgress[] | undefined} students
 * @param {Query} query
 */
function classCard(course, students, query) {
  /** @param {Wire.StudentProgress} student */
  const missing = (student) => stepsOf(course, student).filter((step) => step.done < step.needed);
  /** @type {Column<Wire.StudentProgress>[]} */
  const columns = [
    {
      title: "Student",
      cell: ({name}) => h("a", {href: address("courses", course.name, {...query, student: name})}, name),
    },
    {title: "Total", cell: (student) => bar(student.percent), csv: (student) => student.percent ?? 0},
    ...(course.exercises ?? []).map(
      ({name = ""}, number) =>
        /** @type {Column<Wire.StudentProgress>} */ ({
          title: name,
          minor: true,
          cell: (student) => mark(student.exercises?.[number]?.percent),
          csv: (student) => student.exercises?.[number]?.percent ?? 0,
        }),
    ),
    {title: "Left running", kind: "number", cell: (student) => student.leftRunning ?? 0},
    {
      title: "Missing steps",
      kind: "number",
      minor: true,
      cell: (student) => missing(student).length,
      csv: (student) =>
        missing(student)
          .map((step) => `${step.exercise}: ${step.title}`)
          .join("; "),
    },
  ];
  const advice = "An administrator adds them with 'godwit account set NAME --add-member USER'.";
  return tableCard("Students", columns, students, empty("No students", advice));
}

/**
 * @param {Wire.Course} course
 * @param {Wire.StudentProgress} student
 */
function studentCards(course, student) {
  const exercises = course.exercises?.map(({name}, number) => ({name, ...student.exercises?.[number]})) ?? [];
  /** @type {Column<(typeof exercises)[number]>[]} */
  const exerciseColumns = [
    {title: "Exercise", cell: (exercise) => exercise.name},
    {title: "Done", cell: (exercise) => bar(exercise.percent), csv: (exercise) => exercise.percent ?? 0},
  ];
  const missing = stepsOf(course, student).filter((step) => step.done < step.needed);
  /** @type {Column<(typeof missing)[number]>[]} */
  const stepColumns = [
    {title: "Exercise", cell: (step) => step.exercise},
    {title: "Step", cell: (step) => step.title},
    {title: "Done", kind: "number", minor: true, cell: (step) => `${step.done} of ${step.needed}`},
    {title: "Hint", kind: "text", cell: (step) => step.hint ?? none},
  ];
  return [
    tableCard(`Exercises of ${student.name}`, exerciseColumns, exercises, undefined, bar(student.percent)),
    tableCard("Missing steps", stepColumns, missing, empty("All steps are done")),
  ];
}

/**
 * @param {Wire.Course} course
 * @param {string} label
 * @param {string} title
 * @param {Wire.CourseStopRequest} request
 */
function stopButton(course, label, title, request) {
  const text = "Jobs are cancelled, and services and functions are removed. Workspaces go to sleep.";
  const question = {title, text, danger: true, style: "quiet"};
  return askButton(label, question, async () => {
    /** @type {Wire.CourseStopReply} */
    const {refusals} = await send("POST", path`courses/${course.name}/stop`, request);
    if (refusals) throw new Error(refusals.join(" "));
    return "The work is being stopped.";
  });
}

/**
 * The columns of present work, or of past sessions if there is no course to stop it in.
 * @param {Wire.Course} [course]
 * @returns {Column<Wire.CourseWork>[]}
 */
function workColumns(course) {
  /** @type {Column<Wire.CourseWork>[]} */
  const columns = [
    {title: "Student", cell: (work) => work.student},
    {title: "Name", cell: (work) => work.name},
    {title: "Node", minor: true, cell: (work) => link("nodes", work.node) ?? none},
    {title: "Since", minor: true, cell: (work) => moment(work.sinceUnixSeconds, dateTime)},
  ];
  if (!course) return [...columns, {title: "Until", cell: (work) => moment(work.untilUnixSeconds, dateTime)}];
  columns.push(
    {title: "Kind", minor: true, cell: (work) => work.kind},
    {title: "State", cell: (work) => badge(work.state)},
  );
  /** @param {Wire.CourseWork} work */
  const stop = ({id, name, student}) => stopButton(course, "Stop", `Stop ${name} of ${student}`, {student, work: id});
  return course.mayTeach ? [...columns, actionColumn(stop)] : columns;
}

/**
 * @param {Wire.CourseProgressReply} reply
 * @param {Query} query
 */
function progress({course = {}, students, work, warnings}, query) {
  const {student} = query;
  const request = student ? {student: `${student}`} : {all: true};
  const stopAll = work && course.mayTeach && stopButton(course, "Stop all", "Stop all of this work", request);
  return [
    notices(warnings),
    !course.exercises
      ? notice("notice", "This course has no exercises", "A teacher sets them with godwit course apply.")
      : students?.length === 1
        ? studentCards(course, students[0])
        : classCard(course, students, query),
    tableCard("Left running", workColumns(course), work, empty("Nothing is left running"), stopAll),
  ];
}

/**
 * @param {Wire.CourseSeatsReply} reply
 * @param {Wire.Course} course
 */
function seats({seats: taken, sessions, warnings}, course) {
  // Rows are told apart by their IDs, and a past session has none.
  const past = sessions?.map((one) => ({...one, id: `${one.student} ${one.name} ${one.untilUnixSeconds}`}));
  return [
    notices(warnings),
    tableCard("Seats", workColumns(course), taken, empty("Nobody has a workspace open")),
    tableCard("Past sessions", workColumns(), past),
  ];
}

/** @type {RoutedView} */
export function course({name, query: {tab, student, since, until}}) {
  const [sinceUnixSeconds, untilUnixSeconds] = [since, until].map((text) => Date.parse(text) / 1000);
  const request = {student, sinceUnixSeconds, untilUnixSeconds};
  /** @type {Wire.Course[]} */
  const all = read("courses").data?.courses ?? [];
  const found = all.find((one) => one.name === name) ?? {name};
  const search = filters([
    {name: "student", label: "Student"},
    {name: "since", label: "From", type: "datetime-local"},
    {name: "until", label: "Until", type: "datetime-local"},
  ]);
  const report =
    tab === "seats"
      ? loaded(read(path`courses/${name}/seats`, request, freshness), (reply) => seats(reply, found))
      : loaded(read(path`courses/${name}/progress`, request, freshness), (reply) =>
          progress(reply, {student, since, until}),
        );
  return {
    title: name,
    note: found.nextLesson && ["Next lesson: ", lessonText(found.nextLesson)],
    body: [tabs({"": "Progress", seats: "Seats"}), search, report],
  };
}

/** @returns {View} */
export function courses() {
  /** @type {Column<Wire.Course>[]} */
  const columns = [
    {title: "Name", cell: (one) => link("courses", one.name)},
    {title: "Teachers", kind: "text", cell: (one) => one.teachers?.join(", ") ?? none},
    {title: "Students", kind: "number", minor: true, cell: (one) => one.studentCount ?? 0},
    {title: "Exercises", kind: "number", minor: true, cell: (one) => one.exerciseCount ?? 0},
    {title: "Next lesson", minor: true, cell: (one) => lessonText(one.nextLesson) ?? none},
  ];
  const otherwise = empty(
    "No courses",
    "An administrator makes one with 'godwit account set NAME --add-teacher USER'.",
  );
  return {
    title: "Courses",
    body: loaded(read("courses", {}, {topics: ["courses"]}), (reply) =>
      tableCard("Your courses", columns, reply.courses, otherwise),
    ),
  };
}
