module room-server

go 1.22
