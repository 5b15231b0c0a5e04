import { useStatus } from '@gossipstore/core/react';
import { Check, Clock, Lock, Plane, TriangleAlert } from 'lucide-react';
import { describeProblem, describeWhereabouts } from '../page/words.js';
import { useBoard, useDelivery, useNameOf } from './context.js';

const ICONS = {
  saved: <Check />,
  encrypted: <Lock />,
  waiting: <Clock />,
  offline: <Plane />,
  fault: <TriangleAlert />,
};

export function WhereaboutsLine() {
  const parts = describeWhereabouts(useStatus(useBoard().store), useDelivery().behind, useNameOf());
  return (
    <p className="whereabouts">
      <span>Your changes are </span>
      {parts.map(([kind, text], index) => (
        <span key={index} className={kind}>
          {ICONS[kind]} {text}{' '}
        </span>
      ))}
    </p>
  );
}

export function ProblemBanner() {
  const problem = describeProblem(useStatus(useBoard().store), navigator.onLine);
  return (
    <div role="status">
      {problem && (
        <p className={`banner ${problem.kind}`}>
          {ICONS[problem.kind]}
          <span>
            <b>{problem.title}</b> {problem.text}
          </span>
        </p>
      )}
    </div>
  );
}
