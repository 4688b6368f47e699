/**
 * The entry `@quorate/raft/sim`. It only re-exports the simulator, which `tsconfig.json` in this folder compiles into the package.
 *
 * @deprecated The simulator is a tool for the tests of this repository.
 * @packageDocumentation
 */

export * from '../../simulator/src/index.ts'
