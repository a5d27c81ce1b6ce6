// A verifier of Keystead's audit trail. It follows docs/audit/audit-verification.md, and leaves all signatures
// and hashes to Go's sumdb packages.
//
//	verifier trees KEY_FILE CHECKPOINTS_FILE DIRECTORY    prints the origin and size of each tree
//	verifier proof KEY_FILE PROOF_FILE                    prints the record
//
// It exits with 1 if it refuses its input. For trees, retention must not have dropped a record.
package main

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

var (
	signedNote  = regexp.MustCompile(`(?:.+\n)+\n(?:— .+\n)+`)
	proofFormat = regexp.MustCompile(
		`^c2sp\.org/tlog-proof@v1\nextra (.+)\nindex (0|[1-9]\d*)\n((?:.+\n)*)\n((?s:.+))$`)
)

func main() {
	switch args := os.Args[1:]; {
	case len(args) == 4 && args[0] == "trees":
		checkTrees(readKey(args[1]), readText(args[2]), args[3])
	case len(args) == 3 && args[0] == "proof":
		checkProof(readKey(args[1]), readText(args[2]))
	default:
		fmt.Fprintln(os.Stderr, "usage: verifier trees KEY CHECKPOINTS DIRECTORY | proof KEY PROOF")
		os.Exit(2)
	}
}

func refuse(err error) {
	fmt.Fprintln(os.Stderr, "refused:", err)
	os.Exit(1)
}

func must[T any](value T, err error) T {
	if err != nil {
		refuse(err)
	}
	return value
}

func readText(name string) string { return string(must(os.ReadFile(name))) }

func readKey(name string) note.Verifiers {
	var keys []note.Verifier
	for key := range strings.FieldsSeq(readText(name)) {
		keys = append(keys, must(note.NewVerifier(key)))
	}
	return note.VerifierList(keys...)
}

func openCheckpoint(key note.Verifiers, signed string) (origin string, tree tlog.Tree) {
	lines := strings.Split(must(note.Open([]byte(signed), key)).Text, "\n")
	if len(lines) < 4 {
		refuse(errors.New("the note is no checkpoint"))
	}
	size := must(strconv.ParseInt(lines[1], 10, 64))
	return lines[0], tlog.Tree{N: size, Hash: must(tlog.ParseHash(lines[2]))}
}

func checkProof(key note.Verifiers, text string) {
	parts := proofFormat.FindStringSubmatch(text)
	if parts == nil {
		refuse(errors.New("the file is no tlog-proof"))
	}
	record := must(base64.StdEncoding.DecodeString(parts[1]))
	index := must(strconv.ParseInt(parts[2], 10, 64))
	var proof tlog.RecordProof
	for hash := range strings.FieldsSeq(parts[3]) {
		proof = append(proof, must(tlog.ParseHash(hash)))
	}
	_, tree := openCheckpoint(key, parts[4])
	if err := tlog.CheckRecord(proof, tree.N, tree.Hash, index, tlog.RecordHash(record)); err != nil {
		refuse(err)
	}
	fmt.Printf("%s\n", record)
}

func checkTrees(key note.Verifiers, text, directory string) {
	notes := signedNote.FindAllString(text, -1)
	if len(notes) == 0 || strings.Join(notes, "") != text {
		refuse(errors.New("the file is no list of signed notes"))
	}
	for _, signed := range notes {
		origin, tree := openCheckpoint(key, signed)
		records := readRecords(filepath.Join(directory, path.Base(origin)))
		if int64(len(records)) < tree.N {
			refuse(fmt.Errorf("%s has %d of %d records", origin, len(records), tree.N))
		}
		var stored hashes
		for index, record := range records[:tree.N] {
			stored = append(stored, must(tlog.StoredHashes(int64(index), record, stored))...)
		}
		if must(tlog.TreeHash(tree.N, stored)) != tree.Hash {
			refuse(fmt.Errorf("the records of %s have another tree hash", origin))
		}
		fmt.Println(origin, tree.N)
	}
}

// readRecords returns the records of all segments of a log, in their order.
func readRecords(log string) (records [][]byte) {
	decoder := must(zstd.NewReader(nil))
	defer decoder.Close()
	for _, entry := range must(os.ReadDir(log)) {
		var lines []byte
		switch name := filepath.Join(log, entry.Name()); {
		case strings.HasSuffix(name, ".jsonl"):
			lines = must(os.ReadFile(name))
		case strings.HasSuffix(name, ".jsonl.zst"):
			lines = must(decoder.DecodeAll(must(os.ReadFile(name)), nil))
		}
		for line := range bytes.Lines(lines) {
			records = append(records, bytes.TrimSuffix(line, []byte("\n")))
		}
	}
	return records
}

type hashes []tlog.Hash

func (stored hashes) ReadHashes(indexes []int64) (found []tlog.Hash, _ error) {
	for _, index := range indexes {
		found = append(found, stored[index])
	}
	return found, nil
}
