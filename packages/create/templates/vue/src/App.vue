<script setup lang="ts">
import { useStatus, useView } from './live';
import { addItem, invite, list } from './store';

const items = useView(list.view);
const status = useStatus();
</script>

<template>
  <header>
    <h1>Our list</h1>
    <button type="button" @click="invite">Invite</button>
  </header>
  <form @submit="addItem"><input name="text" aria-label="New item" placeholder="Add an item" autocomplete="off" /></form>
  <p v-if="!status.arrived">Waiting for the list…</p>
  <ul>
    <li v-for="{ id, text, done, likes } in items" :key="id">
      <label><input type="checkbox" :checked="done" @change="list.setDone(id, !done)" />{{ text }}</label>
      <button type="button" @click="list.like(id)">♥ {{ likes }}</button>
      <button type="button" @click="list.remove(id)">Delete</button>
    </li>
  </ul>
</template>
