/** For each bug of `patches.ts`, steps with which the model finds it. `npm run test:model-bugs -- --known` runs them. */

const times = (count: number, steps: string): string => `; ${steps}`.repeat(count)

export const KNOWN_SCRIPTS: Readonly<Record<string, string>> = {
  'unpin-ends-owners': 'cluster; add item=a; owner-add item=a; rm item=a',
  'version-ends-all-claims': 'cluster; add item=a; publish item=a keep=1; publish item=tiny keep=1',
  'expiry-ignores-renewal': `cluster; add item=tiny${times(10, 'renew-many')}`,
  'conflict-counts-as-published': 'cluster; publish-both item=a other=ab',
  'move-drops-copy-early': 'cluster peers=2 client; move-stalled item=a',
  'chain-releases-oldest': 'cluster; add item=a; replace from=a item=a2; replace from=a2 item=a3; gc',
  'superseded-outlives-successor': 'cluster; add item=a; replace from=a item=a2; rm item=a2',
  'mirror-trusts-rebuilt-source': 'cluster mirror; add item=a; rebuild',
  'comparison-skips-removals': 'cluster mirror; add item=a; mirror-stop; rm item=a; mirror-start',
  'mirror-forgets-changes': `cluster mirror; add item=tiny${times(3, 'renew-many')}`,
  'kept-by-own-clock': 'cluster peers=3 clock=fast keep-removed; add item=a; rm item=a; gc',
  'direct-pin-narrows-entry':
    'cluster keep-removed; add item=a; rm item=a; pin item=a direct; rm item=a; restore item=a',
  'purge-stays-local': 'cluster peers=2 keep-removed; add item=a; rm item=a; gc; purge item=a',
  'owner-trash-keeps-nothing': 'cluster keep-removed; owner-add item=a; owner-unpin item=a; gc; owner-restore item=a',
  'gate-ignores-uploads': 'cluster; add-slowly item=a',
  'gate-ignores-new-blocks': `cluster${times(5, 'add item=a; rm item=a; add item=a under-gc=long; rm item=a')}; add item=a under-gc=long`,
  'gate-ignores-origin': 'cluster disks=2; add item=a; lose-folder; auto-gc',
  'gate-forgets-kept-pins': 'cluster keep-removed; add item=a; rm item=a; restart lose=index; gc',
  'unpin-ends-tree': 'cluster; tree-write item=a; snapshot; tree-unpin',
  'switch-releases-kept-root': 'cluster; tree-write item=a; tree-copies copies=1',
  'pin-publishes-tree': 'cluster; sync item=tiny; snapshot-folder',
  'collection-withdraws-nothing': 'cluster; add item=a; tree-cp item=a; rm item=a; gc'
}
