// Photos as covers. A photo is a field of its card, and its bytes are fetched when it is shown.
import type { StoredFile } from '@gossipstore/core';
import { useFileUrl } from '@gossipstore/core/react';
import { ImagePlus } from 'lucide-react';
import { useRef, useState, useTransition } from 'react';
import type { Card } from '../data/board.js';
import { showError, showToast } from '../page/toasts.js';
import { useBoard } from './context.js';

/** No SVG: opened in a tab of its own, it could run a script as this site. */
const TYPES = ['image/jpeg', 'image/png', 'image/webp', 'image/avif', 'image/gif'];
const MEGABYTES_MAX = 25;

/** Any member can write any file, so this is also checked before a photo is fetched. */
const isPhoto = ({ type, size }: File | StoredFile) => TYPES.includes(type) && size <= MEGABYTES_MAX * 1e6;

export function Photo({ file }: { file: StoredFile }) {
  const { url, progress, error } = useFileUrl(isPhoto(file) ? file : undefined);
  const [brokenId, setBrokenId] = useState<string>();
  if (!isPhoto(file) || brokenId === file.id) return <p className="cover absent">This photo cannot be shown.</p>;
  if (url) return <img className="cover" src={url} alt="" draggable={false} onError={() => setBrokenId(file.id)} />;
  return (
    <p className="cover absent">
      {error ? 'The photo has not arrived here yet.' : <progress aria-label="Loading the photo" value={progress} />}
    </p>
  );
}

export function PhotoButton({ card }: { card: Card }) {
  const { cards } = useBoard();
  const input = useRef<HTMLInputElement>(null);
  const [isSaving, save] = useTransition();
  const onChange = () => {
    const [cover] = input.current?.files ?? [];
    // So that the same photo can be chosen again.
    if (input.current) input.current.value = '';
    if (!cover) return;
    if (isPhoto(cover)) save(() => cards.update(card.id, { cover }).catch(showError));
    else showToast({ text: `Please choose a photo of up to ${MEGABYTES_MAX} MB, such as a JPEG.`, isFault: true });
  };
  return (
    <>
      <button
        type="button"
        aria-label="Cover with a photo"
        aria-pressed={typeof card.cover !== 'string'}
        aria-busy={isSaving}
        onClick={() => input.current?.click()}
      >
        <ImagePlus />
      </button>
      <input ref={input} type="file" accept={TYPES.join()} hidden onChange={onChange} />
    </>
  );
}
