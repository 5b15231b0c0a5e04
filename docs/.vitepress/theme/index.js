import '@fontsource-variable/fraunces';
import '@fontsource-variable/inter';
import '@fontsource-variable/jetbrains-mono';
import { onContentUpdated } from 'vitepress';
import theme from 'vitepress/theme-without-fonts';
import './style.css';

/** Mends the roles of the default theme for screen readers. */
function mendRoles() {
  document.querySelector('.VPHome')?.setAttribute('role', 'main');
  // The heading of a section is a button already, and a button must not contain another.
  for (const caret of document.querySelectorAll('.VPSidebar [role=button] > .caret')) {
    for (const name of ['role', 'tabindex', 'aria-label']) caret.removeAttribute(name);
  }
}

export default { extends: theme, setup: () => onContentUpdated(() => requestAnimationFrame(mendRoles)) };
