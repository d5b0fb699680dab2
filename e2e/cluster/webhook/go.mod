module webhook

go 1.27.0
