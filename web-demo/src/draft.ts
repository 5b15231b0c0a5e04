// Keeps the text of an entry that was typed but not added yet, so that it survives a reload of the
// tab.

/**
 * @param storeId the id of the list. Drafts are stored by id, not by name: a tab may open two lists
 * of the same name, one after the other
 */
export function persistDraft(storeId: string, input: HTMLInputElement): void {
  const name = `gossipstore-demo draft ${storeId}`;
  let storage: Storage;
  try {
    storage = sessionStorage;
  } catch {
    // Browsers that block storage for this page throw already when `sessionStorage` is read.
    return;
  }
  // Does not overwrite text that was typed while the list was opening.
  if (input.value === '') input.value = storage.getItem(name) ?? '';
  window.addEventListener('pagehide', () => {
    if (input.value === '') storage.removeItem(name);
    else storage.setItem(name, input.value);
  });
}
