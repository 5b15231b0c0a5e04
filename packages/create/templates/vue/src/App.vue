<script setup lang="ts">
import { onScopeDispose, shallowRef } from 'vue';
import { addItem, invite, list } from './store';

const items = shallowRef(list.view.current);
onScopeDispose(list.view.subscribe((rows) => (items.value = rows)));
</script>

<template>
  <header>
    <h1>Our list</h1>
    <button type="button" @click="invite">Invite</button>
  </header>
  <form @submit="addItem"><input name="text" aria-label="New item" placeholder="Add an item" autocomplete="off" /></form>
  <ul>
    <li v-for="{ id, text, done, likes } in items" :key="id">
      <label><input type="checkbox" :checked="done" @change="list.setDone(id, !done)" />{{ text }}</label>
      <button type="button" @click="list.like(id)">♥ {{ likes }}</button>
      <button type="button" @click="list.remove(id)">Delete</button>
    </li>
  </ul>
</template>
