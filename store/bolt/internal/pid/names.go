package pid

import (
	"iter"
	"maps"
	"slices"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// Named is a producer that is identified by a name that the client chooses, much like a transactional.id in
// Kafka. The name keeps its ID across restarts of the client, and determines its current epoch. The state of a
// named producer in a partition never expires.
//
// Do not modify a Named that the registry has returned.
type Named[P any] struct {
	Name string
	NameRow
	partitions []P
}

// A NameRow is the stored form of a named producer. The row's key is the name.
type NameRow struct {
	ID    int64  `json:"id"`
	Epoch int64  `json:"epoch"`
	Owner string `json:"owner"`
}

// NewNamed returns a named producer that has never been claimed. id must have been issued to [OwnerNamed].
func NewNamed[P any](name string, id int64) *Named[P] {
	return &Named[P]{Name: name, NameRow: NameRow{ID: id, Epoch: -1}}
}

// Claim returns the producer as it will be once principal has claimed the name. Its epoch is one higher, which
// fences the previous instance of the client. The claim takes effect when the result's row is durable and has
// been passed to [Registry.ApplyNameRow].
func (n *Named[P]) Claim(principal string) (*Named[P], error) {
	// A name has no owner if it is new, or was created without access control. The first principal to claim it
	// becomes its owner.
	if n.Owner != "" && n.Owner != principal {
		return nil, store.Errorf(store.CodeForbidden, "the name %q belongs to somebody else", n.Name)
	}
	claimed := *n
	claimed.Owner = principal
	claimed.Epoch = n.Epoch + 1
	return &claimed, nil
}

// Partitions returns the partitions that the producer has written to, in the registry's order. The list saves a
// claim from searching all partitions for the producer's sequences.
func (n *Named[P]) Partitions() []P { return n.partitions }

// ByName returns the producer with the given name, or nil.
func (r *Registry[P]) ByName(name string) *Named[P] { return r.byName[name] }

// ByID returns the named producer with the given ID, or nil if the ID belongs to no name.
func (r *Registry[P]) ByID(id int64) *Named[P] { return r.byID[id] }

// AllNamed iterates over the named producers, in no particular order.
func (r *Registry[P]) AllNamed() iter.Seq[*Named[P]] { return maps.Values(r.byName) }

// NameCount returns how many names a principal owns.
func (r *Registry[P]) NameCount(owner string) int { return r.nameCountByOwner[owner] }

// ApplyNameRow creates or updates a named producer whose row is durable, or deletes it if value is nil.
func (r *Registry[P]) ApplyNameRow(name string, value []byte) error {
	n := &Named[P]{Name: name}
	if value != nil {
		if err := row.Decode(value, &n.NameRow); err != nil {
			return err
		}
	}

	if old := r.byName[name]; old != nil {
		n.partitions = old.partitions
		r.nameCountByOwner[old.Owner]--
		delete(r.byID, old.ID)
		delete(r.byName, name)
	}

	if value != nil {
		r.byName[name], r.byID[n.ID] = n, n
		r.nameCountByOwner[n.Owner]++
	}
	return nil
}

// AddPartition records that a named producer has state in a partition. It ignores an ID that belongs to no name.
func (r *Registry[P]) AddPartition(id int64, p P) {
	if n := r.byID[id]; n != nil {
		if i, found := slices.BinarySearchFunc(n.partitions, p, r.comparePartitions); !found {
			n.partitions = slices.Insert(n.partitions, i, p)
		}
	}
}

// RemovePartition removes a deleted partition from a named producer's list. It ignores an ID that belongs to no
// name.
func (r *Registry[P]) RemovePartition(id int64, p P) {
	if n := r.byID[id]; n != nil {
		if i, found := slices.BinarySearchFunc(n.partitions, p, r.comparePartitions); found {
			n.partitions = slices.Delete(n.partitions, i, i+1)
		}
	}
}
