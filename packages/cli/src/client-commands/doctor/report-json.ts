/**
 * The doctor's report for programs. The field names are part of the released interface.
 */

import type { Diagnosis, Evidence, Examination, Finding, Judgement } from "@quorate/doctor";
import type { GoJson } from "../output/go-json.ts";

/** The diagnosis as JSON. */
export function diagnosisJson(diagnosis: Diagnosis): GoJson {
  const { members, terms, stretches, fromMs, toMs } = diagnosis;
  return {
    ...judgementJson(diagnosis),
    from: isoTime(fromMs),
    to: isoTime(toMs),
    members: members.map(({ name, product, clock }) => ({
      name,
      product,
      clockOffsetMs: Math.round(clock.offsetMs),
      states: (stretches.get(name) ?? []).map(({ state, term, fromMs: from, toMs: to }) => ({
        state,
        term,
        from: isoTime(from),
        to: isoTime(to),
      })),
    })),
    terms: terms.map(({ term, atMs, leaders, votes }) => ({
      term,
      time: isoTime(atMs),
      leaders,
      votes: Object.fromEntries(votes),
    })),
  };
}

/** An examination as JSON. */
export function examinationJson(examination: Examination): GoJson {
  const { readings } = examination;
  return {
    ...judgementJson(examination),
    members: readings.map(({ name, endpoint, error, status, readMs, hash }) => ({
      name,
      endpoint,
      error,
      status,
      readMs,
      hash,
    })),
  };
}

function judgementJson(judgement: Judgement): Readonly<Record<string, GoJson>> {
  const { outcome, severity, verdict, findings, doubts, unexplained, collect } = judgement;
  return {
    outcome,
    severity,
    verdict,
    findings: findings.map(findingJson),
    doubts,
    unexplained: unexplained.map(evidenceJson),
    collect,
  };
}

function evidenceJson({ place, member, atMs, text }: Evidence): GoJson {
  return { place, member, time: atMs === null ? null : isoTime(atMs), text };
}

function findingJson(finding: Finding): GoJson {
  const { rule, severity, confidence, title, members, cause, remedy, evidence, fromMs, toMs } = finding;
  return {
    rule,
    severity,
    confidence,
    ...(finding.reason !== undefined && { reason: finding.reason }),
    title,
    members,
    from: isoTime(fromMs),
    to: isoTime(toMs),
    cause,
    remedy,
    evidence: evidence.map(evidenceJson),
  };
}

function isoTime(ms: number): string {
  return Number.isFinite(ms) ? new Date(ms).toISOString() : "";
}
