import { visit } from './visits.js';

chrome.runtime.onMessage.addListener((_message, _sender, respond) => {
  visit().then(respond, (error) => respond(String(error)));
  return true;
});
