// The results of test runners: how many tests passed and failed, and why they failed.
import { existsSync, readFileSync } from 'node:fs';

/** @typedef {{ passed: number, failed: number, details: string[] }} Results */

export const passed = () => ({ passed: 1, failed: 0, details: [] });

export const failed = (detail) => ({ passed: 0, failed: 1, details: [detail] });

/** @param {Results[]} list */
export function sum(list) {
  return {
    passed: list.reduce((total, results) => total + results.passed, 0),
    failed: list.reduce((total, results) => total + results.failed, 0),
    details: list.flatMap((results) => results.details),
  };
}

/** Reads a JUnit report. A missing file has no tests. */
export async function readJUnit(file) {
  // Imported late, because this module is loaded before the npm packages are installed.
  const { XMLParser } = await import('fast-xml-parser');
  const isArray = (name) => ['testsuite', 'testcase', 'failure', 'error'].includes(name);
  const options = { ignoreAttributes: false, alwaysCreateTextNode: true, isArray };
  const report = existsSync(file) ? new XMLParser(options).parse(readFileSync(file)) : {};
  const casesOf = ({ testcase = [], testsuite = [] }) => [...testcase, ...testsuite.flatMap(casesOf)];
  const executed = casesOf(report.testsuites ?? {}).filter((test) => !test.skipped);
  return sum(
    executed.map(({ '@_name': name, failure = [], error = [] }) => {
      const reasons = [...failure, ...error].map((problem) => problem['#text'] || problem['@_message']);
      return reasons.length === 0 ? passed() : failed([name, ...reasons].join('\n'));
    }),
  );
}

/** Reads the summaries of Rust's test programs, which write no JUnit report on stable Rust. */
export function readLibtest(output) {
  const summaries = [...output.matchAll(/^test result: \S+ (\d+) passed; (\d+) failed;/gm)];
  return {
    ...sum(summaries.map(([, ok, notOk]) => ({ passed: Number(ok), failed: Number(notOk), details: [] }))),
    details: output.match(/^---- .+ ----$[\s\S]*?(?=^---- |^failures:)/gm) ?? [],
  };
}
