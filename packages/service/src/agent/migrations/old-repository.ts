/**
 * The folders inside `ipfs/` that the embedded IPFS node used in format 1. `migrate-repository.ts` moves their content
 * and deletes them.
 */

export const OLD_FOLDERS = {
  /** `<two letters>/<multihash in base32>.data`: one file for each block. */
  blocks: 'blocks',
  /** Blocks whose write had not finished. No pin depends on them. */
  incomplete: 'incomplete',
  /**
   * A LevelDB database with one key `/pin/<CID in base32>` per pin. The value is the letter `r` (recursive) or `d`
   * (direct), followed by the bytes of the CID.
   */
  pins: 'pins',
  /** `pins` is renamed to this before it is deleted, because a partly deleted database would look damaged. */
  copiedPins: 'pins.copied'
} as const
