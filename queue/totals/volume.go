package totals

import (
	"encoding/binary"
	"math"
	"time"
)

// Minutes counts the messages that were accepted in each minute of a day. It is a list of records of four bytes: the
// minute of the day and a signed count, both big-endian. A minute can have several records, so lists are added by
// concatenating them. The format is stored and must not change.
type Minutes string

// minuteRecordBytes is the length of one record of Minutes.
const minuteRecordBytes = 4

// MinuteOfDay returns the number of whole minutes between midnight in UTC and t.
func MinuteOfDay(t time.Time) uint16 {
	hour, minute, _ := t.UTC().Clock()
	return uint16(hour*60 + minute)
}

// Add returns m with n more messages in a minute of the day.
func (m Minutes) Add(minute uint16, n int16) Minutes {
	if last := len(m) - minuteRecordBytes; last >= 0 {
		lastMinute, count := m.recordAt(last)
		if sum := int(count) + int(n); lastMinute == minute && sum >= math.MinInt16 && sum <= math.MaxInt16 {
			m = m[:last]
			n = int16(sum)
		}
	}
	var record [minuteRecordBytes]byte
	binary.BigEndian.PutUint16(record[:], minute)
	binary.BigEndian.PutUint16(record[2:], uint16(n))
	return m + Minutes(record[:])
}

// recordAt decodes the record that starts at an offset.
func (m Minutes) recordAt(offset int) (minute uint16, count int16) {
	record := []byte(m[offset : offset+minuteRecordBytes])
	return binary.BigEndian.Uint16(record), int16(binary.BigEndian.Uint16(record[2:]))
}

// Series holds the size and the times of the messages that one shard accepted from one application on one day.
type Series struct {
	// Origin is 0 unless the series is a copy from a retiring or deleted shard.
	Origin      uint64 `json:"origin,omitempty"`
	Day         uint32 `json:"day"`
	Application string `json:"application"`
	Bytes       int64  `json:"bytes"`
	// Minutes has the format of the type Minutes, which is not text.
	Minutes []byte `json:"minutes"`
}

// Volume holds the size and the peak rate of messages. Those from before format version 14 are not measured.
type Volume struct {
	Messages, Bytes int64
	// Peak is the number of messages in the busiest minute, and PeakAt the start of the first such minute.
	Peak   int64
	PeakAt time.Time
}

// plus returns the volume of two periods that do not overlap.
func (v Volume) plus(other Volume) Volume {
	v.Messages += other.Messages
	v.Bytes += other.Bytes
	if other.Peak > v.Peak || (other.Peak == v.Peak && other.PeakAt.Before(v.PeakAt)) {
		v.Peak = other.Peak
		v.PeakAt = other.PeakAt
	}
	return v
}

// Volumes holds a month's volume in total, by day and by application.
type Volumes struct {
	Total Volume
	// Days begins with the first day of the month.
	Days         [31]Volume
	Applications map[string]Volume
}

// Measure returns the volumes of a month. It adds up all shards minute by minute, because the cluster's peak does not
// follow from the peaks of the shards. Like Combine, it uses a copy only if its origin is not among the shards.
func Measure(month time.Time, shards []ShardSummary) Volumes {
	volumes := Volumes{Applications: map[string]Volume{}}
	byDay := distinctSeries(shards)
	for i := range volumes.Days {
		midnight := month.AddDate(0, 0, i)
		var all []Series
		for application, list := range byDay[dayOf(midnight)] {
			volumes.Applications[application] = volumes.Applications[application].plus(measureDay(midnight, list))
			all = append(all, list...)
		}
		volumes.Days[i] = measureDay(midnight, all)
		volumes.Total = volumes.Total.plus(volumes.Days[i])
	}
	return volumes
}

// CountSince returns each application's number of messages from the minute that contains since on.
func CountSince(since time.Time, shards []ShardSummary) map[string]int64 {
	counts := map[string]int64{}
	firstDay := dayOf(since)
	firstMinute := MinuteOfDay(since)
	for day, byApplication := range distinctSeries(shards) {
		for application, list := range byApplication {
			for minute, count := range countByMinute(list) {
				if day > firstDay || (day == firstDay && minute >= firstMinute) {
					counts[application] += count
				}
			}
		}
	}
	return counts
}

// distinctSeries returns the series of each origin once, by day and application.
func distinctSeries(shards []ShardSummary) map[uint32]map[string][]Series {
	source := map[uint64]int{} // the shard that answers for an origin
	for i := range shards {
		for origin := range shards[i].Copies {
			source[origin] = i
		}
	}
	for i := range shards {
		delete(source, shards[i].Origin)
	}
	byDay := map[uint32]map[string][]Series{}
	for i := range shards {
		for _, s := range shards[i].Series {
			if holder, copied := source[s.Origin]; s.Origin != 0 && (!copied || holder != i) {
				continue
			}
			if byDay[s.Day] == nil {
				byDay[s.Day] = map[string][]Series{}
			}
			byDay[s.Day][s.Application] = append(byDay[s.Day][s.Application], s)
		}
	}
	return byDay
}

// measureDay returns the combined volume of series of the day that starts at midnight.
func measureDay(midnight time.Time, list []Series) Volume {
	var v Volume
	for _, s := range list {
		v.Bytes += s.Bytes
	}
	for minute, count := range countByMinute(list) {
		v = v.plus(Volume{Messages: count, Peak: count, PeakAt: midnight.Add(time.Duration(minute) * time.Minute)})
	}
	return v
}

// countByMinute adds up series of one day.
func countByMinute(list []Series) map[uint16]int64 {
	counts := map[uint16]int64{}
	for _, s := range list {
		minutes := Minutes(s.Minutes)
		for offset := 0; offset+minuteRecordBytes <= len(minutes); offset += minuteRecordBytes {
			minute, count := minutes.recordAt(offset)
			counts[minute] += int64(count)
		}
	}
	return counts
}
