/** The maps of a group: the tree of keys, and beside it the chosen key, or a form for a new one. */
import type { JSX } from "preact";

import { keyLink, mapLink } from "../../links";
import { isSystem, readMaps, versionOf } from "../../maps";
import { Asking, Part } from "../../parts/basics";
import { keyOf } from "../../text";
import { useLive } from "../../use";
import type { GroupProps } from "../group";
import { NewKeyForm } from "./edit";
import { KeyPage } from "./key";
import { Moment, PastMap } from "./past";
import { MapLabel, Tree } from "./tree";
import { AllWriters } from "./writers";

/** Maps on the group's overview. */
const LISTED = 8;

export function FirstMaps({ group: { group_id: id }, status }: GroupProps): JSX.Element {
  const { data, problem } = useLive(id, versionOf(status), (signal) => readMaps(id, "", signal));
  if (!data) return <Asking problem={problem} />;
  const maps = data.maps.filter((map) => !map.system).slice(0, LISTED);
  if (maps.length === 0) return <p class="empty">No keys yet.</p>;
  return (
    <ul class="tree">
      {maps.map((map) => (
        <li key={map.name}>
          <a class="leaf" href={mapLink(id, map.name)}>
            <MapLabel map={map} />
          </a>
        </li>
      ))}
    </ul>
  );
}

/** With `at` it shows the maps after that block. */
export function MapsPage({
  group,
  status,
  route,
  at,
}: GroupProps & { route: string[]; at?: number }): JSX.Element {
  const [id, version] = [group.group_id, at === undefined ? versionOf(status) : ""];
  const [map, what, ...key] = route;
  const place = map && what === "key" ? { group: id, map, key: keyOf(key.join("/")), at } : undefined;
  const linkAt = (block?: number): string =>
    place ? keyLink(id, place.map, place.key, block) : mapLink(id, map, block);
  return (
    <>
      <Moment group={group} at={at} linkAt={linkAt} />
      <div key={at} class={place ? "columns maps chosen" : "columns maps"}>
        <Part
          title="Maps"
          action={place && <a href={mapLink(id, map, at)}>{at === undefined ? "New key" : "Whole map"}</a>}
        >
          <Tree group={id} version={version} map={map} chosen={place?.key} at={at} />
        </Part>
        <div key={JSON.stringify(route)}>
          {place ? (
            <KeyPage group={group} status={status} place={place} version={version} />
          ) : at !== undefined ? (
            <PastMap group={group} status={status} map={map} at={at} />
          ) : (
            <>
              <Part title="New key">
                <NewKeyForm
                  group={id}
                  suggested={
                    map && !isSystem(map)
                      ? map
                      : group.encryption_type === "PRIVATE"
                        ? "notes"
                        : "public:notes"
                  }
                />
              </Part>
              <Part title="Who may write">
                <AllWriters group={group} version={version} />
              </Part>
            </>
          )}
        </div>
      </div>
    </>
  );
}
