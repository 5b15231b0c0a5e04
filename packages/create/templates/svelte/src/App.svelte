<script lang="ts">
import { addItem, invite, list } from './store';

// A view is a readable store.
const items = list.view;
</script>

<header>
  <h1>Our list</h1>
  <button type="button" onclick={invite}>Invite</button>
</header>
<form onsubmit={addItem}><input name="text" aria-label="New item" placeholder="Add an item" autocomplete="off" /></form>
<ul>
  {#each $items as { id, text, done, likes } (id)}
    <li>
      <label><input type="checkbox" checked={done} onchange={() => list.setDone(id, !done)} />{text}</label>
      <button type="button" onclick={() => list.like(id)}>♥ {likes}</button>
      <button type="button" onclick={() => list.remove(id)}>Delete</button>
    </li>
  {/each}
</ul>
