<script setup>
import { useHead } from '#imports';
import { useView } from './use-view.js';

const { view } = defineProps(['view']);
const visits = useView(view);
useHead({ title: () => `visit ${visits.value}` });
</script>

<template><h1>{{ visits }}</h1></template>
