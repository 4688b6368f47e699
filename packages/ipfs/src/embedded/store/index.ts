/**
 * The store of the embedded node, for a migration that writes to it while the node is stopped.
 *
 * @packageDocumentation
 */

export { BlockStore } from './block-store.ts'
export { noteLostPins } from './folder-notes.ts'
export { openIndex } from './open-index.ts'
export { PinStore, type StoredPin } from './pin-store.ts'
