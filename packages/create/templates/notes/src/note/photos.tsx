import type { StoredFile } from '@gossipstore/core';
import { useFileUrl, useView } from '@gossipstore/core/react';
import { ImagePlus, X } from 'lucide-react';
import { useTransition } from 'react';
import { type Notebook, photosOf } from '../data/notebook';
import { DialogButton } from '../ui/dialog';
import { Form } from '../ui/form';
import { Problem } from '../ui/problem';

export const PHOTO_TYPES = ['image/jpeg', 'image/png', 'image/webp', 'image/gif', 'image/avif'];

interface Props {
  notebook: Notebook;
  note: string;
}

export function useAddPhotos({ notebook, note }: Props) {
  const [isSaving, startSaving] = useTransition();
  async function addPhoto(file: File) {
    const image = await createImageBitmap(file).catch(() => Promise.reject(`“${file.name}” is no photo.`));
    image.close();
    await notebook.collection('photos').insert({ note, file });
  }
  function addPhotos(files: Iterable<File>) {
    const chosen = [...files];
    // The notebook does not know of a photo while that is being checked.
    const warn = (event: Event) => event.preventDefault();
    addEventListener('beforeunload', warn);
    startSaving(async () => {
      for (const file of chosen) await addPhoto(file).catch(reportError);
      removeEventListener('beforeunload', warn);
    });
  }
  return { isSaving, addPhotos };
}

export function AddPhotos({ isSaving, addPhotos }: ReturnType<typeof useAddPhotos>) {
  function add(input: HTMLInputElement) {
    addPhotos(input.files ?? []);
    // Otherwise the same file could not be chosen again.
    input.value = '';
  }
  return (
    <label className="button">
      <ImagePlus /> {isSaving ? 'Saving…' : 'Add photos'}
      <input
        type="file"
        className="visually-hidden"
        accept={PHOTO_TYPES.join()}
        multiple
        onChange={({ target }) => add(target)}
      />
    </label>
  );
}

export function Photos({ notebook, note, isEditable }: Props & { isEditable: boolean }) {
  const { data: photos = [], error } = useView(photosOf(notebook, note));
  if (photos.length === 0) return <Problem error={error} />;
  return (
    <ul className="photos" aria-label="Photos">
      {photos.map(({ id, file }) => (
        <li key={id}>
          <Photo file={file} />
          {isEditable && (
            <DialogButton
              className="icon close"
              aria-label={`Remove ${file.name}`}
              label={<X />}
              heading="Remove this photo?"
            >
              {() => (
                <Form
                  submit="Remove for all members"
                  tone="danger"
                  onSubmit={() => notebook.collection('photos').delete(id)}
                />
              )}
            </DialogButton>
          )}
        </li>
      ))}
    </ul>
  );
}

function Photo({ file }: { file: StoredFile }) {
  const { url, progress, error } = useFileUrl(file);
  if (error) return <Problem error={error} />;
  if (!url) return <progress value={progress} aria-label={`Loading ${file.name}`} />;
  return (
    <a href={url} target="_blank" rel="noreferrer">
      <img src={url} alt={file.name} />
    </a>
  );
}
