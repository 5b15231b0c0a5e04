import '@fontsource-variable/fraunces';
import '@fontsource-variable/inter';
import '@fontsource-variable/jetbrains-mono';
import { inBrowser, onContentUpdated, withBase } from 'vitepress';
import theme from 'vitepress/theme-without-fonts';
import { useTypeHover } from './type-hover.js';
import './style.css';

/** Mends the roles of the default theme for screen readers. */
function mendRoles() {
  document.querySelector('.VPHome')?.setAttribute('role', 'main');
  // The heading of a section is a button already, and a button must not contain another.
  for (const caret of document.querySelectorAll('.VPSidebar [role=button] > .caret')) {
    for (const name of ['role', 'tabindex', 'aria-label']) caret.removeAttribute(name);
  }
}

function onPageShown() {
  requestAnimationFrame(mendRoles);
  // The site has the playground beside the docs. Only pages that embed it load the engine.
  if (document.querySelector('gossipstore-playground'))
    void import(/* @vite-ignore */ withBase('/../playground/element.js'));
}

function setup() {
  onContentUpdated(onPageShown);
  if (inBrowser) useTypeHover();
}

export default { extends: theme, setup };
