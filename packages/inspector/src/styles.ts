import { css } from 'lit';

/** Lit adopts this as a style sheet, which a strict Content Security Policy allows. */
export const styles = css`
  :host {
    all: initial;
    display: contents;
    color-scheme: light dark;
    --page: light-dark(#fdfcf8, #131b1d);
    --card: light-dark(#f3efe6, #1f2a2c);
    --line: light-dark(#d9d3c4, #354547);
    --ink: light-dark(#1c2528, #eef3f1);
    --soft: light-dark(#525d60, #a3b4b2);
    --brand: light-dark(#0b6d62, #52d6c0);
    --amber: light-dark(#805000, #ffd58a);
    --red: light-dark(#a82a1c, #ffb4a8);
    --mono: 12px / 1.5 ui-monospace, SFMono-Regular, Menlo, Consolas, monospace;
    font: 13px / 1.4 system-ui, sans-serif;
    color: var(--ink);
  }
  * { box-sizing: border-box; margin: 0; }
  button, select, input { min-width: 26px; min-height: 26px; padding: 2px 9px; border: 1px solid var(--line); border-radius: 7px; font: inherit; color: inherit; background: var(--page); }
  button { cursor: pointer; }
  button:disabled { opacity: 0.4; cursor: default; }
  select { max-width: 12em; }
  ::placeholder { color: var(--soft); }
  :focus-visible { outline: 2px solid var(--brand); outline-offset: -1px; }
  a, .link { color: var(--brand); text-decoration: underline; }
  .link { min-height: 24px; padding: 0; border: 0; text-align: start; background: none; }
  .primary, .bar [aria-pressed='true'] { border-color: transparent; color: var(--page); background: var(--brand); }
  .danger { color: var(--page); background: var(--red); }
  [aria-checked='true'] { color: var(--page); background: var(--amber); }
  .soft { font-weight: normal; color: var(--soft); }
  .good { color: var(--brand); }
  .waiting { color: var(--amber); }
  .fault { color: var(--red); }
  .grow { flex: 1 1 8em; min-width: 0; }
  .light { display: inline-block; width: 9px; height: 9px; border-radius: 50%; background: currentcolor; }
  code, output, td, tbody th, .field input { font: var(--mono); }
  output { overflow-wrap: anywhere; }
  h3 { margin: 14px 10px 2px; font-size: inherit; }

  .pill, .panel { position: fixed; z-index: 2147483647; background: var(--page); box-shadow: 0 2px 16px #0003; }
  .pill { right: 12px; bottom: 12px; max-width: calc(100vw - 24px); padding: 6px 13px; border-radius: 16px; }
  .panel { inset: 0 0 0 auto; display: flex; flex-direction: column; width: min(560px, 100vw); border-left: 1px solid var(--line); }
  .panel.below { inset: auto 0 0; width: auto; height: 48dvh; border: 0; border-top: 1px solid var(--line); }
  .bar { display: flex; flex-wrap: wrap; gap: 6px; align-items: center; padding: 8px 10px; }
  .pane > .bar { position: sticky; left: 0; }
  .head { padding-bottom: 0; background: var(--card); }
  .tabs { display: flex; flex-wrap: wrap; padding: 4px 4px 0; border-bottom: 1px solid var(--line); background: var(--card); }
  .tabs button { padding: 7px min(10px, 1.5vw); border: 0; border-radius: 0; color: var(--soft); background: none; }
  .tabs [aria-pressed='true'] { color: var(--ink); box-shadow: inset 0 -2px var(--brand); }
  .pane { flex: 1; min-height: 0; overflow: auto; }
  .empty { padding: 6px 10px; color: var(--soft); }
  .box, .problem { position: sticky; left: 10px; margin: 8px 10px; padding: 8px 10px; border-radius: 9px; overflow-wrap: anywhere; background: var(--card); }
  .box { display: grid; grid-template-columns: minmax(0, 1fr); gap: 6px; }
  .box .bar { padding: 0; }
  .problem { background: light-dark(#fde9e4, #3a1d1a); }
  .problem b { color: var(--red); }
  .problem .link { margin-left: 8px; }
  .field { display: grid; grid-template-columns: 7em minmax(0, 1fr); gap: 6px; align-items: center; }
  .versions { display: flex; flex-wrap: wrap; gap: 6px; }
  .version { display: grid; flex: 1 1 12em; gap: 4px; justify-items: start; padding: 8px; border: 1px solid var(--amber); border-radius: 7px; background: var(--page); }

  table { min-width: 100%; border-collapse: collapse; }
  th, td { height: 28px; padding: 1px 10px; border-bottom: 1px solid var(--line); text-align: start; white-space: nowrap; }
  thead th { font-weight: 600; color: var(--soft); }
  td.actions { white-space: normal; button { margin-block: 1px; white-space: nowrap; } }
  .wrap { min-width: 12em; white-space: normal; overflow-wrap: anywhere; }
  @media (prefers-reduced-motion: no-preference) {
    .flash { animation: flash 1.2s; }
    @keyframes flash { from { background: color-mix(in srgb, var(--amber) 25%, transparent); } }
  }
  .graph { display: block; max-width: 520px; margin: auto; }
  .graph path { stroke: currentcolor; stroke-width: 2; }
  .graph :is(.fault, .waiting) path { stroke-dasharray: 4 5; }
  .graph rect { fill: var(--card); stroke: currentcolor; }
  .graph text { font: var(--mono); font-size: 11px; text-anchor: middle; fill: var(--ink); }
`;
