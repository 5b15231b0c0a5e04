'use client';
import { useView } from '@gossipstore/core/react';
import { useEffect, useState } from 'react';
import { openVisits } from '../visits.js';

export default function Page() {
  const [view, setView] = useState();
  useEffect(() => {
    openVisits().then(setView);
  }, []);
  return view && <Visits view={view} />;
}

function Visits({ view }) {
  return <title>{`visit ${useView(view).data}`}</title>;
}
