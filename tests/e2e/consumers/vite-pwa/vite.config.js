import { VitePWA } from 'vite-plugin-pwa';

export default { plugins: [VitePWA({ workbox: { maximumFileSizeToCacheInBytes: 3_000_000 } })] };
