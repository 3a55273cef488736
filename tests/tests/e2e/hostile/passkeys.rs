//! A compromised server gets approvers to vote with their passkeys on its own pages, and appends
//! those votes to the log.
//!
//! Governance's `approval_origins` lists only the web origin of a *mirror*, a read replica that
//! verifies the log itself. Signers must therefore halt at such a vote.

use strongroom_domain::governance::UserChange;
use strongroom_domain::proposal::Subject;
use strongroom_domain::protocol::LogEntry;
use strongroom_domain::{Command, Network, ProposalId, State, UserId};
use strongroom_domain_testkit::{
    TestLedger,
    names::{BEN, clock},
    passkeys::{MIRROR_ORIGIN, ORIGIN, list_origins, passkey_bulk_vote, passkey_for, passkey_vote},
};
use strongroom_signer_testkit::{LedgerExt as _, TestWallet};

use super::catalog::{Attack, attack};
use super::cluster::Cluster;
use super::entries::{ForgeEntries, entries_since, run_log_attacks_on};
use super::forgery::Forgery as _;
use super::governed::propose_and_approve;

/// The numbers of Ben's two test passkeys: one for the server's origin, and one for the mirror's.
const FOR_SERVER: u8 = 1;
const FOR_MIRROR: u8 = 2;

type Sign = fn(&State, ProposalId, UserId, u8, &str) -> Command;

/// Requests a withdrawal, and appends the vote that `passkey` signs on the server's origin.
fn append_vote(
    ledger: &mut TestLedger,
    wallet: &TestWallet,
    sign: Sign,
    passkey: u8,
) -> Vec<LogEntry> {
    let before = ledger.head();
    let proposal = wallet.request_withdrawal(ledger).proposal;
    // The events are those of a log without the restriction.
    let mut unrestricted = ledger.clone();
    propose_and_approve(&mut unrestricted, Subject::Users(list_origins(&[], &[])));
    let own_origin = if passkey == FOR_SERVER { ORIGIN } else { MIRROR_ORIGIN };
    let events = unrestricted.decide(sign(&ledger.state, proposal, BEN, passkey, own_origin));
    ledger.force(sign(&ledger.state, proposal, BEN, passkey, ORIGIN), events);
    entries_since(ledger, before)
}

#[test]
fn signers_stop_at_passkey_votes_on_the_servers_origin() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let ledger = &mut cluster.ledger;
    for key in [passkey_for(FOR_SERVER, ORIGIN), passkey_for(FOR_MIRROR, MIRROR_ORIGIN)] {
        propose_and_approve(ledger, Subject::Users(UserChange::AddKey { user: BEN, key }));
    }
    propose_and_approve(ledger, Subject::Users(list_origins(&[MIRROR_ORIGIN], &[])));
    // Signers accept a vote that was signed on the mirror.
    let proposal = wallet.request_withdrawal(ledger).proposal;
    ledger.run(passkey_vote(&ledger.state, proposal, BEN, FOR_MIRROR, MIRROR_ORIGIN));
    let attacks: Vec<Attack<ForgeEntries>> = vec![
        attack!(
            "an approval with a passkey for the server's origin, which isn't listed",
            Stops(ApprovalKeyUnknown),
            |ledger, wallet| append_vote(ledger, wallet, passkey_vote, FOR_SERVER)
        ),
        attack!(
            "a bulk approval with a passkey for the server's origin",
            Stops(ApprovalKeyUnknown),
            |ledger, wallet| append_vote(ledger, wallet, passkey_bulk_vote, FOR_SERVER)
        ),
        attack!(
            "an approval that the mirror's passkey signed on the server's origin",
            Stops(ApprovalSignature),
            |ledger, wallet| append_vote(ledger, wallet, passkey_vote, FOR_MIRROR)
        ),
    ];
    run_log_attacks_on(cluster, &wallet, attacks);
}
