import { render } from '@solidjs/web';
import { createEffect, createMemo, from } from 'solid-js';
import { openVisits } from './visits.js';

const view = await openVisits();

function Visits() {
  const visits = createMemo(() => from((next) => view.subscribe(next)));
  createEffect(visits, (count) => {
    document.title = `visit ${count}`;
  });
  return <h1>{visits()}</h1>;
}

render(Visits, document.body);
