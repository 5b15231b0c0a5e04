<script>
let { view } = $props();
</script>

<svelte:head><title>visit {$view}</title></svelte:head>
