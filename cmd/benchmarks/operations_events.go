package main

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

const (
	eventPartitions = 8
	eventCustomers  = 10_000
)

var (
	eventTypes = strings.Fields("order.created order.paid order.shipped invoice.sent invoice.paid refund.created")
	firstNames = strings.Fields("Anna Björn Chloé Dmitri Emeka Fatima Giulia Hiroshi Inés João Kwame Łucja Mei 秀英")
	lastNames  = strings.Fields("Berg Costa Dubois García Groß Ivanov Kim Müller Nguyen O'Brien Okafor Patel Smith 王")
	noteWords  = strings.Fields(`please leave the parcel at door with neighbour call before delivery gift wrap invoice
		to office after 5pm; second floor no bell \"fragile\" thanks!\n`)
)

// An event is a record of a web shop.
type event struct {
	id, customer, email string
	body                []byte // JSON of a few hundred bytes
}

// newEvent returns the same event whenever it gets the same number.
func newEvent(number int) event {
	random := rand.New(rand.NewPCG(1, uint64(number)))
	pick := func(words []string) string { return words[random.IntN(len(words))] }

	customer := random.IntN(eventCustomers)
	name := firstNames[customer%len(firstNames)] + " " + lastNames[customer/len(firstNames)%len(lastNames)]
	e := event{
		id:       fmt.Sprintf("evt_%016x", random.Uint64()),
		customer: fmt.Sprintf("cus_%d", customer),
		email:    fmt.Sprintf("user%d@example.org", customer),
	}
	e.body = fmt.Appendf(nil, `{"id":%q,"type":%q,"created":%d,"customer":{"id":%q,"name":%q,"email":%q},"items":[`,
		e.id, pick(eventTypes), 1_800_000_000+number/10, e.customer, name, e.email)

	for i := range 1 + random.IntN(6) {
		if i > 0 {
			e.body = append(e.body, ',')
		}
		e.body = fmt.Appendf(e.body, `{"sku":"%05X","quantity":%d,"price":%d.%02d}`,
			random.IntN(1<<20), 1+random.IntN(5), random.IntN(200), random.IntN(100))
	}
	e.body = fmt.Appendf(e.body, `],"trace":"%016x%016x"`, random.Uint64(), random.Uint64())

	if hasNote := random.IntN(4) == 0; hasNote {
		words := make([]string, 1+random.IntN(50))
		for i := range words {
			words[i] = pick(noteWords)
		}
		e.body = fmt.Appendf(e.body, `,"note":"%s"`, strings.Join(words, " "))
	}
	e.body = append(e.body, '}')
	return e
}
