/**
 * Passes on the functions that verify, decode and encode blocks, for the commands of `quorate-ctl` that read or send
 * them. The sources of `ctl` cannot import `@quorate/ipfs` themselves: once `ctl` has been packed, they would find the
 * built copy that `link-bundled.mjs` leaves behind instead of the current sources.
 *
 * @packageDocumentation
 */

export * from '@quorate/ipfs/blocks'
