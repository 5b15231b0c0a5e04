// Angular compiles the template in the page, so that this project needs no command line of its own.
import 'zone.js';
import '@angular/compiler';
import { Component, DestroyRef, inject, NgZone, provideZoneChangeDetection, signal } from '@angular/core';
import { bootstrapApplication } from '@angular/platform-browser';
import { openVisits } from './visits.js';

class Visits {
  visits = signal(undefined);

  constructor() {
    const destroyed = inject(DestroyRef);
    inject(NgZone).runOutsideAngular(async () => {
      const view = await openVisits();
      destroyed.onDestroy(view.subscribe((next) => this.visits.set(next)));
    });
  }
}
Component({ selector: 'app-visits', template: '@if (visits()) {visit {{ visits() }}}' })(Visits);

const app = await bootstrapApplication(Visits, { providers: [provideZoneChangeDetection()] });
const showRendered = () => app.whenStable().then(() => (document.title = document.body.textContent));
new MutationObserver(showRendered).observe(document.body, { subtree: true, childList: true });
showRendered();
