// Checks that the committed page is what the sources give.
import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const committed = fileURLToPath(new URL("../../crates/server/src/page", import.meta.url));
const web = fileURLToPath(new URL("..", import.meta.url));
const fresh = mkdtempSync(join(tmpdir(), "quorate-page-"));
try {
  execFileSync("npx", ["vite", "build", "--logLevel", "error"], {
    cwd: web,
    env: { ...process.env, PAGE_DIR: fresh },
    stdio: "inherit",
  });
  const names = [...new Set([...readdirSync(fresh), ...readdirSync(committed)])];
  const read = (folder, name) =>
    readdirSync(folder).includes(name) ? readFileSync(join(folder, name)) : undefined;
  const other = names.filter((name) => !read(fresh, name)?.equals(read(committed, name) ?? Buffer.alloc(0)));
  if (other.length > 0) {
    console.error(`crates/server/src/page is not what the sources in web/ give: ${other.join(", ")} differ.`);
    console.error("Run `npm run build` in web/ and commit the result.");
    process.exitCode = 1;
  }
} finally {
  rmSync(fresh, { recursive: true });
}
