package webhook

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/intake"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/webhook/signature"
	"github.com/oncelog/oncelog/store"
)

// Source is the sender of a topic's webhooks, as one PUT or PATCH has left it.
type Source struct {
	stored store.Setting
	shown  shownSource
	reader *reader // nil: the key does not open the secrets

	refusals *recent[openapi.HookRefusal] // shared with the topic's earlier sources
	repeats  repeats
}

type shownSource struct {
	openapi.SourceSettings
	SecretCount int `json:"secretCount"`
}

func (src *Source) locked() bool { return src.reader == nil }

// reader knows how to read the requests of a source.
type reader struct {
	*signature.Scheme
	idFrom  []place.Place // the first that a request has counts
	keyFrom *place.Place
	missing intake.MissingKey
	keep    []string // in lower case
}

// newReader checks the settings of a source.
func newReader(in *openapi.SourceSettings, secrets []string) (r *reader, err error) {
	r = &reader{}
	options := signature.Options{
		PublicURL: in.PublicURL, Header: in.Header, Prefix: in.Prefix, Encoding: in.Encoding, Hash: in.Hash,
		Signed: in.Signed, TimestampFrom: in.TimestampFrom, VerifyToken: in.VerifyToken,
	}
	if r.Scheme, err = signature.New(in.Preset, options, secrets); err != nil {
		return nil, asInvalid(err)
	}
	if len(secrets) == 0 {
		return nil, invalid("secrets", "must have the secret that the sender signs with")
	}
	idFrom := r.IDFrom
	if in.IdempotencyKeyFrom != "" {
		idFrom = []string{in.IdempotencyKeyFrom}
	}
	if len(idFrom) == 0 {
		return nil, invalid("idempotencyKeyFrom", "is required for the preset "+in.Preset+": the place of the event id, such as body:/id or header:X-Event-Id")
	}
	for _, text := range idFrom {
		p, err := r.parsePlace(text)
		if err != nil {
			return nil, invalid("idempotencyKeyFrom", err.Error())
		}
		r.idFrom = append(r.idFrom, p)
	}
	if in.KeyFrom != "" {
		p, err := r.parsePlace(in.KeyFrom)
		if err != nil {
			return nil, invalid("keyFrom", err.Error())
		}
		r.keyFrom = &p
	}
	const wayOut = "to store such events too, set the source with --missing-key store, which is missingKey in the API"
	if r.missing, err = intake.ParseMissingKey(in.MissingKey, wayOut); err != nil {
		return nil, invalid("missingKey", err.Error())
	}
	return r, r.setKept(in.KeepHeaders)
}

// parsePlace is [place.Parse] for a place whose text will be stored.
func (r *reader) parsePlace(text string) (place.Place, error) {
	p, err := place.Parse(text)
	if err == nil && p.Kind == place.Header && r.HasSecret(p.Name) {
		err = errors.New("must not be the header " + p.Name + ", which holds the secret")
	}
	return p, err
}

// presetHeaders is the room that keepHeaders must leave for those of a preset. It stays as it is when a preset comes to
// keep more, or a stored source would stop working; a record loses the headers that do not fit.
const presetHeaders = 4

func (r *reader) setKept(more []string) error {
	r.keep = slices.Clone(r.Kept)
	if most := store.MaxHeaders - min(len(r.keep), presetHeaders); len(more) > most {
		return invalid("keepHeaders", "must have at most "+strconv.Itoa(most)+" names")
	}
	for i, name := range more {
		switch member := "keepHeaders/" + strconv.Itoa(i); {
		case !signature.ValidHeaderName(name) || len(name) > store.MaxHeaderName || place.CheckPattern(name) != nil && !place.Credential(name):
			return invalid(member, "must be the name of a header, or a prefix such as ce-*")
		case place.Credential(name) || r.IsSignature(name):
			return invalid(member, "is "+name+", which holds a credential or a signature and is never kept")
		}
		r.keep = append(r.keep, strings.ToLower(name))
	}
	return nil
}

// openSource opens a stored source. earlier is the one that it replaces, if any.
func (s *Service) openSource(setting *store.Setting, earlier *Source) *Source {
	src := &Source{stored: *setting, refusals: &recent[openapi.HookRefusal]{}}
	if earlier != nil {
		src.refusals = earlier.refusals
	}
	var secrets []string
	if s.o.Key.unpack(setting, &src.shown, &secrets) {
		if r, err := newReader(&src.shown.SourceSettings, secrets); err == nil {
			src.reader = r
		}
	}
	return src
}

func unknownSource(topic string) error {
	return store.Errorf(store.CodeUnknownSource, "there is no source for topic %+.249q; oncelog source set creates one", topic)
}

func (s *Service) source(ctx context.Context, topic string) (store.Topic, *Source, error) {
	t, v, err := s.find(ctx, topic)
	if err != nil {
		return t, nil, err
	}
	src := v.source(t.ID)
	if src == nil {
		return t, nil, unknownSource(topic)
	}
	return t, src, nil
}

// CheckSource fails with CodeInvalidArgument if [Service.PutSource] would refuse the settings.
func CheckSource(in *openapi.SourceRequest) error {
	_, err := newReader(&in.SourceSettings, in.Secrets)
	return err
}

// PutSource sets the sender of a topic's webhooks, and reports whether the topic had none.
func (s *Service) PutSource(ctx context.Context, topic string, in *openapi.SourceRequest) (created bool, err error) {
	unlock, err := s.lock(ctx, topic, sourceName)
	if err != nil {
		return false, err
	}
	defer unlock()
	t, v, err := s.find(ctx, topic)
	if err != nil {
		return false, err
	}
	created = v.source(t.ID) == nil
	return created, s.storeSource(ctx, &t, in)
}

// storeSource checks all settings of a source, and stores them. The caller holds their lock.
func (s *Service) storeSource(ctx context.Context, t *store.Topic, in *openapi.SourceRequest) error {
	setting, err := s.packSource(t, in)
	if err != nil {
		return err
	}
	if err := s.settings.PutSetting(ctx, setting); err != nil {
		return err
	}
	s.writeAlive(ctx, true)
	return nil
}

// packSource checks all settings of a source, and returns the setting that stores them.
func (s *Service) packSource(t *store.Topic, in *openapi.SourceRequest) (store.Setting, error) {
	if err := cmp.Or(CheckSource(in), s.checkSplitting(&in.SourceSettings)); err != nil {
		return store.Setting{}, err
	}
	return s.o.Key.pack(t, sourceName, shownSource{in.SourceSettings, len(in.Secrets)}, in.Secrets)
}

// DescribeSource returns what may be shown of a topic's source.
func (s *Service) DescribeSource(ctx context.Context, topic string) (openapi.Source, error) {
	t, src, err := s.source(ctx, topic)
	if err == nil {
		err = store.Confirm(ctx, s.engine) // the view has peeked
	}
	if err != nil {
		return openapi.Source{}, err
	}
	return openapi.Source{
		Topic: topic, SourceSettings: src.shown.SourceSettings, SecretCount: src.shown.SecretCount,
		MaxBytes: s.maxBytes(&t), EventIDsKeptMs: s.idsKeptMs(&t), Refusals: src.refusals.list(), Outages: s.outageList(ctx, t.ID),
	}, nil
}

// DeleteSource makes a topic refuse webhooks. The ids of its events are kept.
func (s *Service) DeleteSource(ctx context.Context, topic string) error {
	unlock, err := s.lock(ctx, topic, sourceName)
	if err != nil {
		return err
	}
	defer unlock()
	t, _, err := s.source(ctx, topic)
	if err != nil {
		return err
	}
	return s.remove(ctx, &t, sourceName)
}

// HasSource reports whether a topic is known to have a source.
func (s *Service) HasSource(ctx context.Context, topic string) bool {
	_, _, err := s.source(ctx, topic)
	return err == nil
}

// idsKeptMs returns how long the event ids of a topic are remembered.
func (s *Service) idsKeptMs(t *store.Topic) int64 {
	if s.clustered { // the brokers decide
		return t.Config.IdempotencyMs
	}
	return (&store.Key{AtLeast: keepIDs}).LifetimeMs(&t.Config)
}

func (s *Service) maxBytes(t *store.Topic) int64 {
	if s.o.MaxBodyBytes > 0 {
		return min(t.Config.MaxBatchBytes, s.o.MaxBodyBytes)
	}
	return t.Config.MaxBatchBytes
}
