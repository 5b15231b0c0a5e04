import { X } from 'lucide-react';
import { type ComponentProps, type ReactNode, type SyntheticEvent, useEffect, useRef, useState } from 'react';

interface DialogProps {
  heading: string;
  children(close: () => void): ReactNode;
}

/** The browser traps the focus, closes on Escape, and gives the focus back. */
export function Dialog({ heading, onClose, children }: DialogProps & { onClose(): void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const close = () => dialog.current?.close();
  // React also reports the closing of a dialog inside this one.
  const onOwnClose = ({ target }: SyntheticEvent) => target === dialog.current && onClose();
  useEffect(() => dialog.current?.showModal(), []);
  return (
    <dialog ref={dialog} className="sheet" aria-label={heading} onClose={onOwnClose}>
      <div className="stack">
        <h2>{heading}</h2>
        {children(close)}
      </div>
      <button type="button" className="icon close" aria-label="Close" onClick={close}>
        <X />
      </button>
    </dialog>
  );
}

type DialogButtonProps = DialogProps & { label: ReactNode } & Omit<ComponentProps<'button'>, 'children'>;

export function DialogButton({ label, heading, children, ...button }: DialogButtonProps) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" className="button" onClick={() => setOpen(true)} {...button}>
        {label}
      </button>
      {isOpen && (
        <Dialog heading={heading} onClose={() => setOpen(false)}>
          {children}
        </Dialog>
      )}
    </>
  );
}
