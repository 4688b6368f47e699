/**
 * Exports the store of the embedded node, so that a migration can write to it while the node is stopped.
 *
 * @packageDocumentation
 */

export { BlockStore } from './block-store.ts'
export { noteLostPins } from './folder-notes.ts'
export { openIndex } from './open-index.ts'
export { PinStore, type StoredPin } from './pin-store.ts'
