// A counterparty VASP that parses, validates and sends every Travel Rule message with TRISA's library.
//
//	trisa-peer PAY_TO DIRECTORY OTHER_CERTIFICATE
//
// It approves each valid inquiry, with the address PAY_TO. Like the compliance tests' peer.py, it reads the messages
// to send from stdin, and prints what the library made of those that it receives, each as a line of JSON.
package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/trisacrypto/trisa/pkg/ivms101"
	"github.com/trisacrypto/trisa/pkg/openvasp"
	"github.com/trisacrypto/trisa/pkg/openvasp/client"
	"github.com/trisacrypto/trisa/pkg/openvasp/traddr"
	"github.com/trisacrypto/trisa/pkg/openvasp/trp/v3"
)

type line = map[string]any

type peer struct{ host, payTo string }

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func tell(fields line) { fmt.Printf("%s\n", must(json.Marshal(fields))) }

func names(persons []*ivms101.Person) (all []string) {
	for _, person := range persons {
		for _, name := range person.GetNaturalPerson().GetName().GetNameIdentifiers() {
			all = append(all, name.PrimaryIdentifier+", "+name.SecondaryIdentifier)
		}
	}
	return all
}

func (p peer) OnInquiry(in *trp.Inquiry) (*trp.Resolution, error) {
	err := in.Validate()
	if err == nil {
		err = in.IVMS101.Validate()
	}
	if err != nil {
		log.Print(err)
		return nil, &trp.StatusError{Code: http.StatusUnprocessableEntity, Message: err.Error()}
	}
	tell(line{
		"path": in.Info.Address, "number": in.Info.RequestIdentifier, "amount": in.Amount,
		"originator":  names(in.IVMS101.Originator.OriginatorPersons),
		"beneficiary": names(in.IVMS101.Beneficiary.BeneficiaryPersons),
	})
	return &trp.Resolution{Approved: &trp.Approval{Address: p.payTo, Callback: "https://" + p.host + "/confirmations"}}, nil
}

func (peer) OnConfirmation(in *trp.Confirmation) error {
	tell(line{"path": in.Info.Address, "number": in.Info.RequestIdentifier, "txid": in.TXID})
	return nil
}

// The library has no handler for a resolution, so this one checks it as Envoy does.
func onResolution(response http.ResponseWriter, request *http.Request) {
	var resolution trp.Resolution
	must(0, json.NewDecoder(request.Body).Decode(&resolution))
	must(0, resolution.Validate())
	info := openvasp.ParseTRPInfo(request)
	tell(line{"path": info.Address, "number": info.RequestIdentifier, "approved": resolution.Approved})
	response.WriteHeader(http.StatusNoContent)
}

// Returns a configuration for mutual TLS with a new certificate, and the hash of its public key.
func newIdentity(trusted []byte) (*tls.Config, [32]byte) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), DNSNames: []string{"localhost"}}
	certificate := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(trusted)
	return &tls.Config{
		Certificates:     []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}},
		CurvePreferences: []tls.CurveID{tls.CurveP521, tls.CurveP384, tls.CurveP256}, // TRISA's choice
		ClientAuth:       tls.RequireAndVerifyClientCert,
		ClientCAs:        pool,
		RootCAs:          pool,
	}, sha256.Sum256(must(x509.MarshalPKIXPublicKey(key.Public())))
}

// Sends an inquiry or a confirmation, which the library first parses and then encodes in its own way.
func send(sender *client.Client, info *trp.Info, body json.RawMessage) error {
	confirmation := &trp.Confirmation{Info: info}
	must(0, json.Unmarshal(body, confirmation))
	if confirmation.TXID != "" {
		return sender.Confirm(context.Background(), confirmation)
	}
	inquiry := &trp.Inquiry{Info: info}
	must(0, json.Unmarshal(body, inquiry))
	_, err := sender.Inquiry(context.Background(), inquiry)
	return err
}

func main() {
	config, tlsKey := newIdentity(must(os.ReadFile(os.Args[3])))
	listener := must(tls.Listen("tcp", "127.0.0.1:0", config))
	// The library can't parse a travel address with an IP address and a port.
	self := peer{host: fmt.Sprint("localhost:", listener.Addr().(*net.TCPAddr).Port), payTo: os.Args[1]}
	http.Handle("/transfers", openvasp.TransferInquiry(self))
	http.Handle("/confirmations", openvasp.TransferConfirmation(self))
	http.Handle("/responses", openvasp.APIChecks(http.HandlerFunc(onResolution)))
	go http.Serve(listener, nil)
	// Envoy's travel addresses have this query parameter.
	address := must(traddr.Make(self.host + "/transfers?mode=trp"))
	tell(line{"host": self.host, "tls_key": fmt.Sprintf("%x", tlsKey), "address": address})

	sender := must(client.New(client.WithTLSConfig(config)))
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var order struct {
			To, Number string
			Say        json.RawMessage
		}
		must(0, input.Decode(&order))
		if err := send(sender, &trp.Info{Address: order.To, RequestIdentifier: order.Number}, order.Say); err != nil {
			tell(line{"status": err.Error()})
		} else {
			tell(line{"status": http.StatusOK})
		}
	}
}
