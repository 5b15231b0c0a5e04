import { confirmed } from '@gossipstore/core';
import { useField, useView } from '@gossipstore/core/react';
import { TRIP } from '../data/board.js';
import { useBoard, useCanEdit } from './context.js';
import { Versions } from './versions.js';

export function useTripTitle(): string {
  return useView(useBoard().trips.row(TRIP)).data?.title || 'A trip';
}

export function TripTitle() {
  const { trips } = useBoard();
  const trip = useView(trips.row(TRIP)).data;
  const field = useField(trips, trip, 'title');
  const canEdit = useCanEdit();
  const placeholder = trip ? 'Name this trip' : 'Waiting for the board…';
  return (
    <>
      <h1 aria-label={trip?.title || placeholder}>
        <input aria-label="Name of the trip" placeholder={placeholder} maxLength={60} {...field} readOnly={!canEdit} />
      </h1>
      {canEdit && trip?.conflicts.title && (
        <Versions
          versions={trip.conflicts.title}
          onKeep={(title) => trips.update(TRIP, { title })}
          onCombine={() => {
            const form = trips.form(trip);
            return (title) => form.save({ title: confirmed(title) });
          }}
        />
      )}
    </>
  );
}
