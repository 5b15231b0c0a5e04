import { Component, type ReactNode } from 'react';

/** Keeps an error inside one notebook or note. Its data comes from others, and may be anything. */
export class Boundary extends Component<{ subject: string; children: ReactNode }> {
  override state = { hasFailed: false };

  static getDerivedStateFromError() {
    return { hasFailed: true };
  }

  override render() {
    if (!this.state.hasFailed) return this.props.children;
    return (
      <p className="problem" role="alert">
        This {this.props.subject} cannot be shown. Everything else still works.
      </p>
    );
  }
}
