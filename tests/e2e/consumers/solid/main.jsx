import { createEffect, from } from 'solid-js';
import { render } from 'solid-js/web';
import { openVisits } from './visits.js';

const view = await openVisits();

function Visits() {
  const visits = from(view);
  createEffect(() => {
    document.title = `visit ${visits()}`;
  });
  return <h1>{visits()}</h1>;
}

render(Visits, document.body);
