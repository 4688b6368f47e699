/**
 * Converts uploads into blocks, with the same CIDs as Kubo.
 *
 * @packageDocumentation
 */

export { LargeBlockSet } from '../embedded/store/large-block-set.ts'
export { Scratch } from '../embedded/store/scratch.ts'
export { SpillingStack } from '../embedded/store/spilling-stack.ts'
export * from './add-files.ts'
export * from './block-queue.ts'
export { importCar } from './car.ts'
export * from './errors.ts'
export * from './import-files.ts'
export { deniedFormOf } from './plain-form.ts'
export * from './reimport.ts'
