/**
 * Appends a hint about `pin purge` to error messages about a full disk, because with `cluster.keep_removed` an unpin
 * alone frees no space. `FULL` matches these messages from Kubo, the embedded node and the allocator.
 */

const FULL = /no free space|no space left|disk is (?:nearly )?full|\(storage_max\)/i
const ADVICE = 'Removed content is kept (cluster.keep_removed): an admin can release it with `quorate-ctl pin purge`'

export const withSpaceAdvice = (message: string): string =>
  FULL.test(message) && !message.includes('pin purge') ? `${message}. ${ADVICE}` : message
