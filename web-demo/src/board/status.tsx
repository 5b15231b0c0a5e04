import { useStatus, useView } from '@gossipstore/core/react';
import { Check, Clock, Eye, Lock, Plane, TriangleAlert } from 'lucide-react';
import { describeProblem, describeWhereabouts } from '../page/words.js';
import { useBoard, useCanEdit, useDelivery, useNameOf } from './context.js';

const ICONS = {
  saved: <Check />,
  encrypted: <Lock />,
  waiting: <Clock />,
  offline: <Plane />,
  viewing: <Eye />,
  fault: <TriangleAlert />,
};

export function WhereaboutsLine() {
  const { store } = useBoard();
  const { data: members = [] } = useView(store.members);
  const behind = useDelivery().behind.filter((by) => by !== store.me && members.some(({ id }) => id === by));
  const parts = describeWhereabouts(useStatus(store), behind, useNameOf());
  if (!useCanEdit()) return null;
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

export function ProblemBanner({ onSignIn }: { onSignIn?: () => void }) {
  const { store } = useBoard();
  const status = useStatus(store);
  const problem = describeProblem(status, navigator.onLine, store.me);
  return (
    <div role="status">
      {problem && (
        <p className={`banner ${problem.kind}`}>
          {ICONS[problem.kind]}
          <span>
            <b>{problem.title}</b> {problem.text}
          </span>
          {status.access === 'signed-out' && (
            <button type="button" className="button small" onClick={onSignIn}>
              Sign in again
            </button>
          )}
        </p>
      )}
    </div>
  );
}
