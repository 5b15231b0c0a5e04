// Updates of the page. A new version is offered, and the page reloads only when the user accepts.

/** The parts of the page that an update needs. */
export interface UpdatePage {
  /** Shows that there is a new version, until the page is left. */
  offer(): void;
  /** Returns whether a change by the user is not saved yet. */
  isSaving(): boolean;
  /**
   * Reloads the page. May have no effect, because the browser may ask the user whether to leave.
   */
  reload(): void;
}

export class Update {
  /** Activates the new version's worker. Until then a reload would load the old version again. */
  #activate: (() => void) | undefined;
  /** The user has accepted the reload, which has not happened yet. */
  #accepted = false;

  constructor(private readonly page: UpdatePage) {}

  /** Handles a new version that is downloaded and waits to be activated. */
  onWaiting(activate: () => void): void {
    this.#activate = activate;
    this.page.offer();
  }

  /**
   * Handles the activation of another version, which now answers this page's requests. The user
   * accepted it here or in another tab. In the latter case this page keeps running the old version
   * until its own user accepts.
   */
  onActivated(): void {
    this.#activate = undefined;
    this.page.offer();
    this.#reload();
  }

  /** Handles the user's click on “Reload”. */
  accept(): void {
    this.#accepted = true;
    if (this.#activate === undefined) this.#reload();
    else this.#activate();
  }

  /** Called after something was saved: a reload may have waited for it. */
  onSaved(): void {
    if (this.#activate === undefined) this.#reload();
  }

  #reload(): void {
    if (!this.#accepted || this.page.isSaving()) return;
    // If the user then chooses to stay on the page, it does not reload later without a new click.
    this.#accepted = false;
    this.page.reload();
  }
}
