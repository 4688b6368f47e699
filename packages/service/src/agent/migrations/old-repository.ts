/** The folders that the embedded IPFS node of format 1 has in `ipfs/`. `migrate-repository.ts` moves their content, and deletes them. */

export const OLD_FOLDERS = {
  /** `<two letters>/<multihash in base32>.data`: one file for each block. */
  blocks: 'blocks',
  /** Blocks that were being written. No pin relies on them. */
  incomplete: 'incomplete',
  /** A LevelDB with the key `/pin/<CID in base32>` for each pin. The value is `r` (recursive) or `d` (direct), and the bytes of the CID. */
  pins: 'pins',
  /** The name of `pins` while it is deleted, because a partly deleted database would look damaged. */
  copiedPins: 'pins.copied'
} as const
