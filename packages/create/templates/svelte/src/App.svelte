<script lang="ts">
import { on } from 'svelte/events';
import { addItem, invite, list, store } from './store';

// A view is a readable store.
const items = list.view;
let status = $state.raw(store.status);
$effect(() => on(store, 'status', () => (status = store.status)));
</script>

<header>
  <h1>Our list</h1>
  <button type="button" onclick={invite}>Invite</button>
</header>
<form onsubmit={addItem}><input name="text" aria-label="New item" placeholder="Add an item" autocomplete="off" /></form>
{#if !status.arrived}<p>Waiting for the list…</p>{/if}
<ul>
  {#each $items as { id, text, done, likes } (id)}
    <li>
      <label><input type="checkbox" checked={done} onchange={() => list.setDone(id, !done)} />{text}</label>
      <button type="button" onclick={() => list.like(id)}>♥ {likes}</button>
      <button type="button" onclick={() => list.remove(id)}>Delete</button>
    </li>
  {/each}
</ul>
