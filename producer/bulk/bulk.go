// Package bulk has the former name of [producer.FormatCheckedJSON].
package bulk

import "github.com/oncelog/oncelog/producer"

// CheckedJSON is [producer.FormatCheckedJSON].
const CheckedJSON = producer.FormatCheckedJSON
