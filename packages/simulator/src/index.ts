/**
 * Runs a group of real consensus cores in one thread and in virtual time, with faults of every kind, and checks each
 * step. The full mode adds the real driver, storage and codec. The seed, one number, decides everything.
 *
 * @packageDocumentation
 */

export { MUTATIONS, type Mutation } from './raft/bugs/mutations.ts'
export { DRIVER_BUGS, type DriverBug } from './raft/full/bugs.ts'
export { DISK_FAULT_FAMILIES } from './raft/full/full-profile.ts'
export { type FullSimulationInit, type FullSimulationReport, simulateFull } from './raft/full/simulate-full.ts'
export { shrink, shrinkFull } from './raft/shrink.ts'
export { simulate } from './raft/simulate.ts'
export type { SimulationInit, SimulationReport } from './raft/simulation.ts'
export { FAULT_FAMILIES, type FaultFamily, PACES, type Pace } from './raft/swarm.ts'
