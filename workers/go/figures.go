package worker

import (
	"context"
	"fmt"
	"log"
	"time"
)

const (
	// Conclave counts a finished copy twice until `disk` has changed two times. So an idle disk is written too, after this many measurements.
	refreshMeasurements = 6
	smallestChangeBytes = 1 << 20
)

type disk struct {
	Total int64 `json:"total"`
	Free  int64 `json:"free"`
}

func distance(a, b int64) int64 { return max(a-b, b-a) }

func (w *Worker) measureInterval() time.Duration {
	return max(time.Second, 10*min(w.Interval, time.Second))
}

func (w *Worker) readDisk() (figure disk, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("cannot measure the disk: panic: %v", reason)
		}
	}()
	total, free, err := w.Disk()
	if err != nil {
		return figure, fmt.Errorf("cannot measure the disk: %w", err)
	} else if total <= 0 {
		return figure, fmt.Errorf("cannot measure the disk: the total is %d and must be positive", total)
	}
	return disk{total, max(0, min(free, total))}, nil
}

// measureDisk waits until the last figure is stored. Conclave relies on each figure being newer than the write before it.
func (s *session) measureDisk(ctx context.Context) error {
	pause(ctx, s.measureInterval())
	var isPending bool
	if s.update(func() { isPending = s.hasNewDisk }); isPending || ctx.Err() != nil {
		return nil
	}
	next, err := s.readDisk()
	if err != nil {
		return err
	}
	defer s.locked()()
	old := s.fields["disk"].(disk)
	s.measurements++
	if s.measurements < refreshMeasurements && max(distance(next.Total, old.Total), distance(next.Free, old.Free)) <= next.Total/1000 {
		return nil
	}
	if next == old { // Conclave takes an equal figure for no measurement.
		next.Free = distance(next.Free, 1)
	}
	s.fields["disk"], s.measurements, s.hasNewDisk = next, 0, true
	s.wake()
	return nil
}

// measure asks for the replica's size, if that is due. After an error the last size stays.
func (s *slot) measure(r *Replica) {
	if s.Size == nil || r.ctx.Err() != nil || time.Since(s.measured) < s.measureInterval() {
		return
	}
	var size int64
	err := s.call(r.ctx, func(ctx context.Context, r *Replica) (err error) {
		size, err = s.Size(ctx, r)
		return err
	})
	s.measured, size = time.Now(), max(size, 0)
	if err != nil {
		log.Printf("cannot measure %s: %v", s.shard, err)
		return
	}
	defer s.locked()()
	if s.bytes == nil || distance(size, *s.bytes) > max(*s.bytes/100, smallestChangeBytes) {
		s.bytes = &size
	}
}
