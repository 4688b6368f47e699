/**
 * Converts uploads into blocks, with the same CIDs as Kubo.
 *
 * @packageDocumentation
 */

export * from './add-files.ts'
export * from './block-queue.ts'
export { importCar } from './car.ts'
export * from './errors.ts'
export * from './import-files.ts'
export * from './reimport.ts'
