import { between } from '@gossipstore/core';

const order = between();
const cards = [
  { id: 'posters', column: 'To do', order, title: 'Print posters', notes: 'Twenty, in colour', likes: 1 },
  { id: 'band', column: 'Doing', order, title: 'Find a band', notes: 'From 8 to 11', assignee: 'Ada', likes: 4 },
  { id: 'hall', column: 'Done', order, title: 'Book the hall', assignee: 'Cleo', done: true, likes: 2 },
];

export const sample = { rows: { cards, comments: [{ card: 'band', text: 'I know a trio' }] } };
