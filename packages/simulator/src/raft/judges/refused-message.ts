/**
 * Reports messages that a node refuses because no correct node can have sent them. All simulated nodes follow the
 * protocol, and the network does not change messages. So each refused message shows a bug in the core.
 */

/** The codes of the alarms that a node raises when it refuses such a message. */
export const REFUSED_MESSAGE_CODES: readonly string[] = ['bad-append', 'bad-snapshot', 'commit-lost', 'second-leader']
