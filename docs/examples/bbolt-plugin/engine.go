// Command engine exports bbolt to plugin.cc, which owns the handles.
package main

// #include "bridge.h"
import "C"

import (
	"errors"
	"fmt"
	"runtime/cgo"
	"strconv"
	"strings"
	"syscall"
	"unsafe"

	bolt "go.etcd.io/bbolt"
)

// Address space only. Growing the map would wait for every open view.
const mapBytes = 256 << 30

// guarded turns an error into a status, and also a panic, by which bbolt reports a damaged page.
func guarded(body func() error) (status C.struct_bolt_status) {
	defer func() {
		if cause := recover(); cause != nil {
			status = C.struct_bolt_status{code: C.BOLT_CORRUPTION, text: C.CString(fmt.Sprint(cause))}
		}
	}()
	err := body()
	switch {
	case err == nil:
		return status
	case strings.Contains(err.Error(), syscall.ENOSPC.Error()): // bbolt does not always wrap it
		status.code = C.BOLT_NO_SPACE
	case errors.Is(err, bolt.ErrInvalid), errors.Is(err, bolt.ErrChecksum):
		status.code = C.BOLT_CORRUPTION
	default:
		status.code = C.BOLT_IO
	}
	status.text = C.CString(err.Error())
	return status
}

func fromC(b C.struct_bolt_bytes) []byte {
	if b.size == 0 {
		return []byte{}
	}
	return unsafe.Slice((*byte)(b.data), b.size)
}

func toC(b []byte) C.struct_bolt_bytes {
	if len(b) == 0 {
		return C.struct_bolt_bytes{}
	}
	return C.struct_bolt_bytes{data: unsafe.Pointer(&b[0]), size: C.uint64_t(len(b))}
}

// stored puts a byte before a key, because bbolt has no empty keys.
func stored(key C.struct_bolt_bytes) []byte { return append([]byte{0}, fromC(key)...) }

func bucketName(keyspace C.uint32_t) []byte { return []byte(strconv.Itoa(int(keyspace))) }

func database(handle C.uintptr_t) *bolt.DB { return cgo.Handle(handle).Value().(*bolt.DB) }

func transaction(handle C.uintptr_t) *bolt.Tx { return cgo.Handle(handle).Value().(*bolt.Tx) }

//export boltOpen
func boltOpen(path *C.char, readOnly C.int, out *C.uintptr_t) C.struct_bolt_status {
	return guarded(func() error {
		options := bolt.Options{
			ReadOnly: readOnly != 0, InitialMmapSize: mapBytes, NoFreelistSync: true, FreelistType: bolt.FreelistMapType,
		}
		db, err := bolt.Open(C.GoString(path), 0o600, &options)
		if err != nil {
			return err
		}
		*out = C.uintptr_t(cgo.NewHandle(db))
		return db.Sync() // the last process may have died within a commit
	})
}

//export boltClose
func boltClose(db C.uintptr_t) C.struct_bolt_status {
	defer cgo.Handle(db).Delete()
	return guarded(database(db).Close)
}

// boltFill gives a new database the contents of source, or if that is 0, empty keyspaces.
//
//export boltFill
func boltFill(db, source C.uintptr_t, keyspaces C.uint32_t) C.struct_bolt_status {
	return guarded(func() error {
		if source != 0 {
			return bolt.Compact(database(db), database(source), 16<<20)
		}
		return database(db).Update(func(tx *bolt.Tx) (err error) {
			for i := C.uint32_t(0); i < keyspaces && err == nil; i++ {
				_, err = tx.CreateBucket(bucketName(i))
			}
			return err
		})
	})
}

//export boltWrite
func boltWrite(db C.uintptr_t, changes *C.struct_bolt_change, count C.uint64_t) C.struct_bolt_status {
	apply := func(tx *bolt.Tx) (err error) {
		for _, change := range unsafe.Slice(changes, count) {
			bucket := tx.Bucket(bucketName(change.keyspace))
			bucket.FillPercent = 0.9 // most keys ascend
			if change.is_delete != 0 {
				err = bucket.Delete(stored(change.key))
			} else {
				err = bucket.Put(stored(change.key), fromC(change.value))
			}
			if err != nil {
				break
			}
		}
		return err
	}
	return guarded(func() error { return database(db).Update(apply) })
}

//export boltUsage
func boltUsage(db C.uintptr_t, out *C.struct_bolt_usage) C.struct_bolt_status {
	return guarded(func() error {
		stats := database(db).Stats()
		out.free_bytes, out.page_writes = C.uint64_t(stats.FreeAlloc), C.uint64_t(stats.TxStats.Write)
		return database(db).View(func(tx *bolt.Tx) error {
			out.file_bytes = C.uint64_t(tx.Size())
			return nil
		})
	})
}

//export boltBegin
func boltBegin(db C.uintptr_t, out *C.uintptr_t) C.struct_bolt_status {
	return guarded(func() error {
		tx, err := database(db).Begin(false)
		if err == nil {
			*out = C.uintptr_t(cgo.NewHandle(tx))
		}
		return err
	})
}

//export boltEnd
func boltEnd(tx C.uintptr_t) C.struct_bolt_status {
	defer cgo.Handle(tx).Delete()
	return guarded(transaction(tx).Rollback)
}

//export boltGet
func boltGet(tx C.uintptr_t, keyspace C.uint32_t, keys *C.struct_bolt_bytes, count C.uint64_t,
	sink C.struct_bolt_sink) C.struct_bolt_status {
	return guarded(func() error {
		bucket := transaction(tx).Bucket(bucketName(keyspace))
		for i, key := range unsafe.Slice(keys, count) {
			if value := bucket.Get(stored(key)); value != nil {
				C.bolt_deliver(sink, C.uint64_t(i), key, toC(value))
			}
		}
		return nil
	})
}

//export boltScan
func boltScan(tx C.uintptr_t, keyspace C.uint32_t, begin C.struct_bolt_bytes,
	sink C.struct_bolt_sink) C.struct_bolt_status {
	return guarded(func() error {
		cursor := transaction(tx).Bucket(bucketName(keyspace)).Cursor()
		key, value := cursor.Seek(stored(begin))
		for key != nil && C.bolt_deliver(sink, 0, toC(key[1:]), toC(value)) != 0 {
			key, value = cursor.Next()
		}
		return nil
	})
}

func main() {}
