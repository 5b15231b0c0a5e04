<script setup>
import { onMounted, shallowRef } from 'vue';
import { openVisits } from './visits.js';
import Visits from './visits.vue';

const view = shallowRef();
onMounted(async () => {
  view.value = await openVisits();
});
</script>

<template><Visits v-if="view" :view="view" /></template>
