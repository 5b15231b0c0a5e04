<script>
import { onMount } from 'svelte';
import { openVisits } from '../../visits.js';
import Visits from './Visits.svelte';

let view = $state.raw();
onMount(async () => {
  view = await openVisits();
});
</script>

{#if view}<Visits {view} />{/if}
