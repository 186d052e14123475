// Checks a node with golang.org/x/mod/sumdb, unmodified: sumdb URL GROUP.
//
// The group needs some blocks and must be idle. The program prints how many proofs it has checked.
package main

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

var node, group = os.Args[1], os.Args[2]

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func expect(holds bool, what ...any) {
	if !holds {
		log.Panicln(what...)
	}
}

func get(answer any, path string, arguments ...any) {
	response := must(http.Get(node + fmt.Sprintf(path, arguments...)))
	body := must(io.ReadAll(response.Body))
	expect(response.StatusCode == 200, path, string(body))
	check(json.Unmarshal(body, answer))
}

func post(path, kind, body string) (*http.Response, string) {
	response := must(http.Post(node+path, kind, strings.NewReader(body)))
	return response, string(must(io.ReadAll(response.Body)))
}

// A tree that the library computes.
type tree struct {
	size   int64
	hashes []tlog.Hash
}

func (t *tree) ReadHashes(indexes []int64) (hashes []tlog.Hash, _ error) {
	for _, index := range indexes {
		hashes = append(hashes, t.hashes[index])
	}
	return
}

func (t *tree) add(record []byte) {
	t.hashes = append(t.hashes, must(tlog.StoredHashes(t.size, record, t))...)
	t.size++
}

func (t *tree) checkpoint(origin string, size int64) string {
	return fmt.Sprintf("%s\n%d\n%s\n", origin, size, must(tlog.TreeHash(size, t)))
}

type answer struct {
	Key, Checkpoint        string
	Consistency, Inclusion []tlog.Hash
}

// The node's notes have the roots that the library computes from the blocks, and all its proofs hold.
func checkLog() (proofs int) {
	var latest answer
	get(&latest, "/api/v1/group/%s/tlog", group)
	keys := note.VerifierList(must(note.NewVerifier(latest.Key)))
	lines := strings.Split(must(note.Open([]byte(latest.Checkpoint), keys)).Text, "\n")
	_, err := note.Open([]byte(strings.Replace(latest.Checkpoint, "\n", "\n1", 1)), keys)
	expect(err != nil, "a changed note opens")

	var blocks tree
	var hashes [][]byte
	for size := must(strconv.ParseInt(lines[1], 10, 64)); blocks.size < size; {
		var block struct{ BlockHash []byte }
		get(&block, "/api/v1/block/%s/%d", group, blocks.size)
		hashes = append(hashes, block.BlockHash)
		blocks.add(block.BlockHash)
	}
	for size := int64(1); size <= blocks.size; size++ {
		root := must(tlog.TreeHash(size, &blocks))
		for id := int64(0); id < size; id++ {
			var found answer
			get(&found, "/api/v1/group/%s/tlog?size=%d&old=%d&block_id=%d", group, size, id+1, id)
			text := must(note.Open([]byte(found.Checkpoint), keys)).Text
			expect(text == blocks.checkpoint("quorate/"+group, size), text)
			check(tlog.CheckRecord(found.Inclusion, size, root, id, tlog.RecordHash(hashes[id])))
			check(tlog.CheckTree(found.Consistency, size, root, id+1, must(tlog.TreeHash(id+1, &blocks))))
			proofs += 2
		}
	}
	return
}

// The library has no cosignatures, but takes other kinds of keys.
type witness struct {
	name string
	id   uint32
	key  ed25519.PublicKey
}

func (w witness) Name() string    { return w.name }
func (w witness) KeyHash() uint32 { return w.id }
func (w witness) Verify(text, signature []byte) bool {
	message := fmt.Sprintf("cosignature/v1\ntime %d\n%s", binary.BigEndian.Uint64(signature), text)
	return ed25519.Verify(w.key, []byte(message), signature[8:])
}

// The node cosigns a log that the library keeps, and refuses all else with the statuses of the specification.
func checkWitness() {
	const origin = "a log of Go"
	secret, public, err := note.GenerateKey(rand.Reader, "log.example")
	check(err)
	other, _, err := note.GenerateKey(rand.Reader, "log.example")
	check(err)
	var list struct{ Key string }
	get(&list, "/api/v1/witnesses")
	parts := strings.SplitN(list.Key, "+", 3)
	key := must(base64.StdEncoding.DecodeString(parts[2]))
	expect(key[0] == 4, list.Key)
	keys := note.VerifierList(witness{parts[0], uint32(must(strconv.ParseUint(parts[1], 16, 32))), key[1:]})

	var honest, fork tree
	for i := 0; i < 12; i++ {
		honest.add([]byte{byte(i)})
		fork.add(bytes.Repeat([]byte{byte(i)}, 1+i/5))
	}
	submit := func(t *tree, secret string, old, size int64, status int) string {
		body := fmt.Sprintf("old %d\n", old)
		if 0 < old && old <= size {
			for _, hash := range must(tlog.ProveTree(size, old, t)) {
				body += hash.String() + "\n"
			}
		}
		signed := string(must(note.Sign(&note.Note{Text: t.checkpoint(origin, size)}, must(note.NewSigner(secret)))))
		response, text := post("/api/v1/witnesses/add-checkpoint", "text/plain", body+"\n"+signed)
		expect(response.StatusCode == status, old, size, response.Status, text)
		if status == 200 {
			must(note.Open([]byte(signed+text), keys))
		}
		expect((status == 409) == (response.Header.Get("Content-Type") == "text/x.tlog.size"), response.Header)
		return text
	}
	submit(&honest, secret, 0, 3, 404)
	named := must(json.Marshal(map[string]string{"key": public, "origin": origin}))
	response, text := post("/api/v1/witnesses/logs", "application/json", string(named))
	expect(response.StatusCode == 200, text)
	submit(&honest, other, 0, 3, 403)
	submit(&honest, secret, 0, 3, 200)
	submit(&honest, secret, 3, 7, 200)
	submit(&honest, secret, 7, 7, 200)
	submit(&honest, secret, 7, 6, 400)
	expect(submit(&honest, secret, 3, 6, 409) == "7\n", "a conflict names another size")
	submit(&fork, secret, 7, 7, 409)
	submit(&fork, secret, 7, 12, 422)
	submit(&honest, secret, 7, 12, 200)
}

func main() {
	proofs := checkLog()
	checkWitness()
	fmt.Println(proofs)
}
