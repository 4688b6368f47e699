/**
 * Enlarges Node's thread pool. By default, four threads serve the Raft log, the state and DNS lookups, so slow disk
 * accesses could delay all of them. `bin.ts` imports this file first, because Node fixes the size of the pool at its
 * first use.
 */

process.env.UV_THREADPOOL_SIZE ??= '16'
