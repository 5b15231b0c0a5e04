import { show } from './visits.js';

show();
