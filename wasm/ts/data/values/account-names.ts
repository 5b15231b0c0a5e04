/** The stores of an account are kept under names that begin with this. No call shows them. */
export const ACCOUNT_PREFIX = 'gossipstore-account_';
