package main

import (
	"fmt"
	"slices"
)

// A unit is the format of a value.
type unit string

const (
	seconds   unit = "%.3f s"
	megabytes unit = "%.1f MB"
	micros    unit = "%.0f µs"
	percent   unit = "%.0f %%"
	times     unit = "%.1f times"
)

// A figure is one measurement of one run.
type figure struct {
	name  string
	unit  unit
	value float64
}

// A row holds a figure's values from all runs.
type row struct {
	job, name string
	unit      unit
	values    map[side][]float64
}

type table struct{ rows []row }

func (t *table) add(job string, s side, figures []figure) {
	for _, f := range figures {
		i := slices.IndexFunc(t.rows, func(r row) bool { return r.job == job && r.name == f.name })
		if i < 0 {
			i = len(t.rows)
			t.rows = append(t.rows, row{job, f.name, f.unit, map[side][]float64{}})
		}
		t.rows[i].values[s] = append(t.rows[i].values[s], f.value)
	}
}

func (t *table) print() {
	fmt.Printf("| job | figure | %s | %s | times better |\n| --- | --- | --- | --- | --- |\n", ours, upstream)
	for _, r := range t.rows {
		fmt.Printf("| %s | %s | %s | %s | %s |\n", r.job, r.name, r.cell(ours), r.cell(upstream), r.ratio())
	}
}

func (r row) cell(s side) string {
	if len(r.values[s]) == 0 {
		return ""
	}
	return fmt.Sprintf(string(r.unit), median(r.values[s]))
}

// ratio is given only for costs: a lag may be negative, and a share zero.
func (r row) ratio() string {
	if len(r.values[upstream]) == 0 || (r.unit != seconds && r.unit != megabytes) {
		return ""
	}
	return fmt.Sprintf("%.1f", median(r.values[upstream])/median(r.values[ours]))
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}
