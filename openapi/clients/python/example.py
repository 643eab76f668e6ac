from oncelog import Client

with Client("http://127.0.0.1:8080") as log:
    log.create_topic("orders")
    log.send("orders", {"order": 17}, key="anna")
    log.send("orders", {"order": 18}, key="ben")
    log.flush()  # both are on disk now, once
    for record in log.read("orders"):
        print(record.offset, record.key, record.value)
