import { useView } from '@gossipstore/core/react';
import { addItem, invite, list } from './store';

export function App() {
  const { data: items = [], loading, error } = useView(list.view);
  return (
    <>
      <header>
        <h1>Our list</h1>
        <button type="button" onClick={invite}>
          Invite
        </button>
      </header>
      <form onSubmit={addItem}>
        <input name="text" aria-label="New item" placeholder="Add an item" autoComplete="off" />
      </form>
      {loading && <p>Waiting for the list…</p>}
      {error && <p role="alert">{error.message}</p>}
      <ul>
        {items.map(({ id, text, done, likes }) => (
          <li key={id}>
            <label>
              <input type="checkbox" checked={done} onChange={() => list.setDone(id, !done)} />
              {text}
            </label>
            <button type="button" onClick={() => list.like(id)}>
              ♥ {likes}
            </button>
            <button type="button" onClick={() => list.remove(id)}>
              Delete
            </button>
          </li>
        ))}
      </ul>
    </>
  );
}
