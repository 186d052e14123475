/** The maps of a group as a tree. Slashes in keys make its folders; only open folders are read. */
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useState } from "preact/hooks";

import type { MapInfo } from "../../answers";
import { plural } from "../../format";
import { keyLink } from "../../links";
import { readFolder, readMaps, startsWith, type Cursor, type Place } from "../../maps";
import { Asking, Trouble } from "../../parts/basics";
import { Pager, usePages } from "../../parts/pager";
import { BriefValue, KeyName, MapName } from "../../parts/value";
import { keyOf, spell } from "../../text";
import { useLive, useSettled } from "../../use";
import { same } from "../../verify/bytes";

/** So many maps are open at first. */
const OPEN_MAPS = 3;
/** Levels of folders that open by themselves on the way to the chosen key. A key can have a thousand slashes. */
const OPEN_LEVELS = 8;

/** A map or folder. It opens when `wanted` becomes true, and only the reader closes it. */
function Branch({
  label,
  wanted,
  children,
}: {
  label: JSX.Element;
  wanted: boolean;
  children: ComponentChildren;
}): JSX.Element {
  const [open, setOpen] = useState(wanted);
  useEffect(() => {
    if (wanted) setOpen(true);
  }, [wanted]);
  return (
    <li>
      <button type="button" class="branch" aria-expanded={open} onClick={() => setOpen(!open)}>
        {label}
      </button>
      {open && <div class="inside">{children}</div>}
    </li>
  );
}

interface FolderProps {
  prefix: Place;
  /** Number of folders above this one. */
  level: number;
  version: string;
  chosen: Uint8Array | undefined;
}

function Folder({ prefix, level, version, chosen }: FolderProps): JSX.Element {
  const pages = usePages<Cursor>();
  const { data, problem } = useLive(String(pages.number), version, (signal) =>
    readFolder(prefix, pages.from ?? "", signal),
  );
  const name = (key: Uint8Array): JSX.Element => (
    <span class="name">
      <KeyName name={level > 0 && key.length > prefix.key.length ? key.subarray(prefix.key.length) : key} />
    </span>
  );
  return (
    <>
      {data ? problem && <Trouble problem={problem} /> : <Asking problem={problem} />}
      {data?.children.length === 0 && <p class="note">No keys.</p>}
      <ul>
        {data?.children.map((child) =>
          "value" in child ? (
            <li key={spell(child.key)}>
              <a
                class="leaf"
                href={keyLink(prefix.group, prefix.map, child.key, prefix.at)}
                aria-current={chosen && same(chosen, child.key) ? "true" : undefined}
              >
                {name(child.key)}{" "}
                <span class="preview">
                  <BriefValue value={child.value} size={child.size} />
                </span>
              </a>
            </li>
          ) : (
            <Branch
              key={spell(child.key)}
              label={name(child.key)}
              wanted={level < OPEN_LEVELS && chosen !== undefined && startsWith(chosen, child.key)}
            >
              <Folder
                prefix={{ ...prefix, key: child.key }}
                level={level + 1}
                version={version}
                chosen={chosen}
              />
            </Branch>
          ),
        )}
      </ul>
      <Pager pages={pages} next={data?.next} labels={["Previous keys", "Next keys"]} />
    </>
  );
}

export function MapLabel({ map }: { map: Pick<MapInfo, "name"> & Partial<MapInfo> }): JSX.Element {
  return (
    <>
      <span class="name strong">
        <MapName name={map.name} />
      </span>{" "}
      <span class="count">
        {map.encrypted && "encrypted · "}
        {map.keys !== undefined && plural(map.keys, "key")}
      </span>
    </>
  );
}

interface TreeProps {
  group: string;
  version: string;
  /** The map and the key that the address names. */
  map: string | undefined;
  chosen: Uint8Array | undefined;
  at: number | undefined;
}

/** A node lists only the maps that have keys now, with their present counts, and keeps no past of the system's. */
function pastMaps(
  present: MapInfo[],
  named: string | undefined,
): (Pick<MapInfo, "name"> & Partial<MapInfo>)[] {
  const names = present.filter(({ system }) => !system).map(({ name }) => name);
  return (named === undefined || names.includes(named) ? names : [named, ...names]).map((name) => ({ name }));
}

export function Tree({ group, version, map, chosen, at }: TreeProps): JSX.Element {
  const [typed, setTyped] = useState("");
  const prefix = useSettled(typed);
  const [system, setSystem] = useState(false);
  const pages = usePages<string>();
  const from = pages.from ?? "";
  const { data, problem } = useLive(from, version, (signal) => readMaps(group, from, signal));
  const maps =
    data && at !== undefined
      ? pastMaps(data.maps, map)
      : data?.maps.filter((one) => system || !one.system || one.name === map);
  return (
    <>
      <div class="toolbar">
        <input
          aria-label="Keys that begin with"
          placeholder="Keys that begin with…"
          value={typed}
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
      </div>
      {data ? problem && <Trouble problem={problem} /> : <Asking problem={problem} />}
      {maps?.length === 0 && <p class="empty">No keys yet. The first write to a map creates it.</p>}
      <ul class="tree" aria-label="Maps and keys">
        {maps?.map((one, place) => (
          <Branch
            key={one.name}
            label={<MapLabel map={one} />}
            wanted={map === undefined ? place < OPEN_MAPS && !one.system : one.name === map}
          >
            <Folder
              key={prefix}
              prefix={{ group, map: one.name, key: keyOf(prefix), at }}
              level={0}
              version={version}
              chosen={one.name === map ? chosen : undefined}
            />
          </Branch>
        ))}
      </ul>
      <Pager pages={pages} next={data?.next} labels={["Previous maps", "Next maps"]} />
      {at === undefined && (
        <label class="check small">
          <input
            type="checkbox"
            checked={system}
            onChange={(event) => setSystem(event.currentTarget.checked)}
          />
          Show system maps
        </label>
      )}
    </>
  );
}
