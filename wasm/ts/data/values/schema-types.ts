/** The types that follow from the schema of a store. */
import type { Read, Written } from './value-types.js';

/** The result of `defineSchema`. A part of the type `unknown` is untyped. */
export interface Schema<Collections = unknown, Keys = unknown, Presence = unknown> {
  readonly '~types': { readonly collections: Collections; readonly keys: Keys; readonly presence: Presence };
}

// biome-ignore lint/suspicious/noExplicitAny: only `any` fits stores of all schemas.
export type AnySchema = any;

export type CollectionsOf<S extends Schema> = S['~types']['collections'];
export type FieldsOf<C> = C extends { readonly '~types': { readonly fields: infer T } } ? T : never;
export type InputOf<C> = C extends { readonly '~types': { readonly input: infer T } } ? T : never;
export type KeysOf<S extends Schema> = S['~types']['keys'];

/**
 * Allows an overload with a type argument only for a part that the schema leaves out. Otherwise it
 * is a text, which the compiler prints in its error.
 */
export type IfUntyped<Part, T = string> = unknown extends Part ? T : 'use a declared name, without a type argument';

/** The plain keys of a schema. */
export type Key<S extends Schema> = unknown extends KeysOf<S> ? string : keyof KeysOf<S> & string;

/** The value of a plain key. */
export type ValueOf<S extends Schema, K> = unknown extends KeysOf<S> ? unknown : KeysOf<S>[K & keyof KeysOf<S>];

/** The values of the keys that may begin with a prefix, as they are read. */
export type ValueUnder<S extends Schema, Prefix extends string> =
  unknown extends KeysOf<S>
    ? unknown
    : Read<
        Values<{
          [K in keyof KeysOf<S> as K extends `${Prefix}${string}` ? K : Prefix extends K ? K : never]: KeysOf<S>[K];
        }>
      >;

/** A plain key with a value that may be written under it. */
export type Entry<S extends Schema> =
  unknown extends KeysOf<S>
    ? readonly [key: string, value: unknown]
    : Values<{ [K in keyof KeysOf<S>]-?: readonly [key: K, value: Written<KeysOf<S>[K]>] }>;

type Values<T> = T[keyof T];
