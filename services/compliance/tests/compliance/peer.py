"""A counterparty VASP, written from the Travel Rule Protocol 3.2.1 and IVMS 101, without our code.

    peer.py DIRECTORY CERTIFICATE

CERTIFICATE is that of the institution that it talks to. It prints one line of JSON at the start, one for each message
that it receives, and one for each response. Each line of its input is a message to send:
{"to": URL or travel address, "say": {...}, "number": "..."}. It sends whatever it is told, so it can misbehave. With
"times", it sends as many, and each `*` in the URL is something else.
"""
import hashlib, http.client, json, ssl, subprocess, sys, threading, uuid
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

VERSION = "3.2.1"
DIGITS = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"

directory, theirs = sys.argv[1:]
certificate, key = f"{directory}/peer.pem", f"{directory}/peer.key"
said = threading.Lock()


def tell(**what):
    with said:
        print(json.dumps(what), flush=True)


def checksum(data):
    return hashlib.sha256(hashlib.sha256(data).digest()).digest()[:4]


def travel_address(url):
    """LNURL-like, but in base 58 with a checksum, after `ta`."""
    data = url.encode()
    data += checksum(data)
    number, text = int.from_bytes(data, "big"), ""
    while number:
        number, digit = divmod(number, 58)
        text = DIGITS[digit] + text
    return "ta" + text


def url_of(address):
    number = 0
    for digit in address[2:]:
        number = number * 58 + DIGITS.index(digit)
    data = number.to_bytes((number.bit_length() + 7) // 8, "big")
    assert checksum(data[:-4]) == data[-4:], "the travel address is corrupt"
    return "https://" + data[:-4].decode()


def names(identities, side):
    """The names in either form of IVMS 101: legal names first."""
    persons = identities[side].get(f"{side}Person") or identities[side][f"{side}Persons"]
    found = []
    for person in persons:
        person = person.get("naturalPerson") or person["legalPerson"]
        for name in person["name"]["nameIdentifier"]:
            parts = [name.get("primaryIdentifier") or name["legalPersonName"], name.get("secondaryIdentifier")]
            found.append(", ".join(part for part in parts if part))
    return found


class Door(BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["content-length"])))
        if self.headers["api-version"] != VERSION:
            return self.send_error(400, explain=f"send version {VERSION}")
        is_inquiry = "IVMS101" in body
        persons = {side: names(body["IVMS101"], side) for side in ("originator", "beneficiary")} if is_inquiry else {}
        tell(path=self.path, api=self.headers["api-version"], number=self.headers["request-identifier"], body=body, **persons)
        response = json.dumps({"version": VERSION}).encode() if is_inquiry else b""
        self.send_response(200 if is_inquiry else 204)
        self.send_header("api-version", VERSION)
        self.send_header("request-identifier", self.headers["request-identifier"])
        self.send_header("content-length", str(len(response)))
        self.end_headers()
        self.wfile.write(response)


def tls(purpose):
    context = ssl.create_default_context(purpose, cafile=theirs)
    context.check_hostname, context.verify_mode = False, ssl.CERT_REQUIRED
    context.load_cert_chain(certificate, key)
    return context


def send(to, say, number=None):
    parts = urlsplit(url_of(to) if to.startswith("ta") else to.replace("*", str(uuid.uuid4())))
    connection = http.client.HTTPSConnection(parts.netloc, context=tls(ssl.Purpose.SERVER_AUTH), timeout=30)
    headers = {"api-version": VERSION, "request-identifier": number or str(uuid.uuid4())}
    headers["content-type"] = "application/json"
    path = parts.path + (f"?{parts.query}" if parts.query else "")
    connection.request("POST", path, json.dumps(say), headers)
    response = connection.getresponse()
    return {"status": response.status, "response": response.read().decode()}


subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days",
                "2", "-subj", "/CN=peer", "-keyout", key, "-out", certificate], check=True, capture_output=True)
spki = subprocess.run(f"openssl x509 -in {certificate} -noout -pubkey | openssl pkey -pubin -outform der", shell=True,
                      check=True, capture_output=True).stdout
server = ThreadingHTTPServer(("127.0.0.1", 0), Door)
server.socket = tls(ssl.Purpose.CLIENT_AUTH).wrap_socket(server.socket, server_side=True)
threading.Thread(target=server.serve_forever, daemon=True).start()
host = f"127.0.0.1:{server.server_port}"
tell(host=host, tls_key=hashlib.sha256(spki).hexdigest(), address=travel_address(f"{host}/in/7?t=i"))
for line in sys.stdin:
    message = json.loads(line)
    times = message.pop("times", 1)
    try:
        with ThreadPoolExecutor(16) as all_at_once:
            responses = list(all_at_once.map(lambda _: send(**message), range(times)))
        tell(**responses[0], all=sorted({response["status"] for response in responses}))
    except (OSError, http.client.HTTPException) as error:
        tell(status=0, response=str(error))
