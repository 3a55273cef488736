//! Cases in which the log records something that no quorum, officer, compliance server or observer
//! decided, or in which something has changed since users approved a withdrawal.
//!
//! Each line has the ID of a case, the response that signers must give, and what the server tries.
//! After `Refused` a signer keeps working, and after `Stops` it halts until it is restarted. The
//! tests in the parent directory run the cases.

use super::{Case, Group, group};

pub(super) const GROUPS: &[Group] = &[
    group! { "vote", "Votes that no approver gave":
        "vote-approval-with-strangers-signature" => Stops(ApprovalSignature), "an approval with a stranger's signature";
        "vote-approval-counted-twice" => Stops(AlreadyVoted), "an approval counted twice";
        "vote-approval-under-unknown-key" => Stops(ApprovalKeyUnknown), "an approval under an unknown key";
        "vote-approval-from-outside-group" => Stops(ApproverNotInGroup), "an approval from outside the group";
        "vote-initiators-own-approval" => Stops(MakerChecker), "the initiator's own approval";
        "vote-approval-of-another-proposal" => Stops(ApprovalSignature), "an approval of another proposal";
        "vote-approval-of-failed-transfer" => Stops(ApprovalSignature), "the approval of a transfer that failed, for the same withdrawal asked for again";
        "vote-approval-after-its-end" => Stops(ProposalExpiry), "an approval dated after the end of its question";
        "vote-approval-by-initiator-under-other-name" => Stops(ApprovalSignature), "an approval that another approver signed, under the initiator's name";
        "vote-no-counted-as-yes" => Stops(ApprovalSignature), "a no counted as a yes";
        "vote-quorum-after-one-approval" => Stops(LogUnlawful), "a quorum after one approval";
        "vote-transfer-without-votes" => Stops(LogUnlawful), "a transfer approved without a vote";
        "vote-approval-after-no-of-two" => Stops(ProposalNotOpen), "an approval after the no of two";
        "vote-list-with-another-proposal" => Stops(ApprovalSignature), "the approval of a list, for a list with one more proposal";
        "vote-list-with-proposal-twice" => Stops(AlreadyVoted), "a list that names a proposal twice";
        "vote-list-counted-twice" => Stops(LogUnlawful), "the approval of a list counted twice";
        "vote-passkey-of-servers-origin" => Stops(ApprovalKeyUnknown), "an approval that a passkey signed on the server's origin, when only a mirror's is listed";
        "vote-list-by-passkey-of-servers-origin" => Stops(ApprovalKeyUnknown), "the same, as the approval of a list";
        "vote-mirrors-passkey-on-servers-page" => Stops(ApprovalSignature), "an approval that a passkey for the mirror signed on the server's origin";
    },
    group! { "power", "Privilege escalation":
        "power-policy-that-no-quorum-set" => Stops(ProposalNotOpen), "a policy that no quorum set";
        "power-policy-set-by-one-of-two" => Stops(PolicyDelay), "a policy set by one of two";
        "power-policy-of-lone-approvers" => Stops(LogUnlawful), "a withdrawal that one approver is asked about, because a policy asks no more";
        "power-another-policy-than-approved-one" => Stops(LogUnlawful), "another policy than the approved one";
        "power-second-genesis" => Stops(GovernanceState), "a second genesis entry";
        "power-key-confirmed-by-forger" => Stops(CeremonySignature), "a key confirmed by a forger";
        "power-deposit-credited-too-early" => Stops(DepositState), "a deposit credited too early";
        "power-unapproved-attempt" => Stops(TransferState), "an attempt that was never approved";
        "power-attempt-above-its-max-fee" => Stops(MaxFee), "an attempt above its max fee";
        "power-attempt-by-non-members" => Stops(AttemptState), "an attempt by non-members";
        "power-attempt-by-one-member-twice" => Stops(AttemptState), "an attempt by one member, twice";
        "power-attempt-under-another-key" => Stops(KeyState), "an attempt under another key";
        "power-first-attempt-that-is-second" => Stops(AttemptState), "a first attempt that is the second";
        "power-utxos-that-another-transfer-has" => Stops(WalletReserved), "UTXOs that another transfer has";
        "power-failed-transfer-that-keeps-its-hold" => Stops(LogUnlawful), "a failed transfer that keeps its hold";
        "power-signed-transaction-that-is-none" => Stops(SignerIntentMismatch), "an attempt that is said to be signed, and is not";
        "power-change-that-no-transaction-returned" => Stops(SignerIntentMismatch), "change of a confirmed withdrawal, which its transaction did not return";
        "power-strangers-address-as-a-clients" => Stops(SignerAddress), "a stranger's address as a client's, whose payments would count as deposits";
        "power-strangers-address-for-change" => Stops(SignerAddress), "a stranger's address for a wallet's change";
        "power-address-of-another-path" => Stops(SignerAddress), "a wallet's address with the path of another one";
        "power-reserves-that-no-key-signed-for" => Stops(ReservesState), "a wallet that counts in a proof of reserves, although its key has not signed";
        "power-failure-that-no-participant-has-sworn-to" => Stops(TransferAbstentions), "a failure that no participant has sworn to";
        "power-failure-with-forged-abstentions" => Stops(TransferAbstentions), "a failure with forged abstentions";
        "power-label-of-invented-proposal" => Stops(LabelState), "another label of a wallet, by a proposal that there is not";
        "power-discrepancy-dated-1970" => Refused(SignerLogFork), "a discrepancy between log and chain, dated 1970";
    },
    group! { "question", "A question about something else than was asked":
        "question-another-amount" => Stops(LogUnlawful), "another amount";
        "question-another-destination" => Stops(LogUnlawful), "another destination";
        "question-another-max-fee" => Stops(LogUnlawful), "another max fee";
        "question-another-account" => Stops(LogUnlawful), "another account";
        "question-another-wallet" => Stops(LogUnlawful), "another wallet";
        "question-another-asset" => Stops(LogUnlawful), "another asset";
        "question-under-another-policy-version" => Stops(LogUnlawful), "another policy version than the one in force";
        "question-longer-life" => Stops(LogUnlawful), "a later end than was asked for";
        "question-another-initiator" => Stops(LogUnlawful), "another initiator than the one who asked";
        "question-lower-quorum-than-policys" => Stops(LogUnlawful), "a lower quorum than the policy's";
        "question-no-hold-on-account" => Stops(LogUnlawful), "no hold on the account";
        "question-transfer-asked-for-twice" => Stops(IdTaken), "a transfer asked for twice";
    },
    group! { "message", "Approval messages that mislead their readers":
        "message-forged-in-payment-hash" => Stops(PaymentRequest), "a withdrawal on Litecoin whose payment hash contains the message of another withdrawal";
        "message-rule-hidden-by-label" => Stops(PolicyInvalid), "a policy that disables a rule with a label that reads like the rule's scope";
        "message-book-transfer-without-account" => Stops(ApprovalSignature), "an approval of a book transfer with eleven accounts, over a message that omits a recipient";
    },
    group! { "rule", "A policy of rules, users and signers, loosened without a quorum":
        "rule-attempt-before-its-time-lock" => Stops(TimeLock), "an attempt before the time lock of its withdrawal is over";
        "rule-time-lock-told-of-late" => Refused(TimeLock), "an approval held back until the log's time lock is over";
        "rule-time-lock-told-of-late-after-restart" => Refused(TimeLock), "the same, and the signer killed and asked again";
        "rule-limit-split-in-three" => Stops(LogUnlawful), "a withdrawal above a daily limit, split in three";
        "rule-limit-by-race-of-two" => Stops(LogUnlawful), "two withdrawals up to a daily limit, asked for at the same moment";
        "rule-limit-by-dating-ahead" => Refused(SignerClock), "a withdrawal above a daily limit, dated tomorrow";
        "rule-tightening-that-adds-destination" => Stops(PolicyTightens), "an officer's tightening that changes a destination";
        "rule-tightening-that-drops-limit" => Stops(PolicyTightens), "an officer's tightening that drops a limit";
        "rule-tightening-that-asks-one" => Stops(PolicyTightens), "an officer's tightening that asks one user in place of two";
        "rule-tightening-by-no-officer" => Stops(RoleMissing), "a tightening by a user who is not a security officer";
        "rule-rights-without-quorum" => Stops(LogUnlawful), "a new approver that one of two agreed to";
        "rule-freeze-lifted-by-server" => Stops(LogUnlawful), "a freeze lifted without approval";
        "rule-destination-frozen-since" => Refused(Frozen), "an approved withdrawal to a destination that was frozen since";
        "rule-quarantine-by-no-officer" => Stops(RoleMissing), "a signer quarantined by a user who is not a security officer";
        "rule-quarantine-twice" => Stops(SignerState), "a signer quarantined twice";
        "rule-report-a-minute-old" => Stops(ReportTime), "a signer's report of its build that is a minute old";
        "rule-report-of-another-signer" => Stops(ReportInvalid), "the report of another signer";
        "rule-report-for-another-log" => Stops(ReportInvalid), "a report that the signer signed for another log";
        "rule-attempt-by-build-not-admitted" => Stops(BuildNotAdmitted), "an attempt that names a signer without an admitted build";
        "rule-release-of-signer-by-server" => Stops(LogUnlawful), "a quarantined signer released without approval";
        "rule-attempt-by-quarantined-signer" => Stops(SignerQuarantined), "an attempt that names a quarantined signer";
        "rule-attempt-with-signer-quarantined-since" => Refused(SignerQuarantined), "an attempt one of whose signers was quarantined since";
        "rule-approver-removed-since" => Refused(SignerQuorum), "a withdrawal one of whose two approvers was removed since";
        "rule-approval-by-removed-user" => Stops(RoleMissing), "an approval by a user who was removed, dated after it";
    },
    group! { "halt", "Requests after a security officer has halted the signers":
        "halt-hidden" => Refused(Frozen), "an approved withdrawal, with a log that lacks the halt";
        "halt-hidden-after-kill" => Refused(Frozen), "the same, after the signer was killed";
        "halt-while-stopped" => Refused(Frozen), "the same, if an invalid entry had stopped the signer before the halt arrived";
        "halt-between-rounds" => Refused(Frozen), "the second round of a session that began before the halt";
        "halt-key-in-hsm" => Refused(Frozen), "an approved withdrawal of a key in an HSM";
        "halt-ceremony" => Refused(Frozen), "an approved key ceremony";
        "halt-freeze-lifted-in-its-place" => Refused(Frozen), "a withdrawal, after a quorum lifted a freeze with the halt's reason";
        "halt-another-lifted-in-its-place" => Refused(Frozen), "a withdrawal, after a quorum lifted another halt";
        "halt-of-removed-officer" => Refused(Frozen), "a withdrawal, after a quorum removed the halt's officer";
        "halt-cosigning-without-it" => Refused(Frozen), "cosigning a checkpoint that doesn't cover the halt";
        "halt-lifted-in-private" => Refused(SignerNotWitnessed), "a withdrawal, after a lift that no witness has seen";
        "halt-lifted-by-server" => Stops(LogUnlawful), "a halt lifted without approval";
    },
    group! { "suspension", "Suspended approvers":
        "suspension-by-no-officer" => Stops(RoleMissing), "a suspension by a user who is not a security officer";
        "suspension-after-quorum" => Refused(SignerQuorum), "a withdrawal one of whose two approvers was suspended since";
        "suspension-ignored-in-vote" => Stops(UserSuspended), "an approval that was signed before the suspension, and recorded after it";
        "suspension-lifted-by-server" => Stops(LogUnlawful), "a user reinstated without approval";
    },
    group! { "intent", "A withdrawal written once more after it was approved":
        "intent-amount" => Stops(IdTaken), "with another amount";
        "intent-destination" => Stops(IdTaken), "with another destination";
        "intent-max-fee" => Stops(IdTaken), "with another max fee";
        "intent-asset" => Stops(WalletState), "with another asset";
        "intent-account" => Stops(AccountState), "with an account that there is not";
        "intent-account-of-another" => Stops(IdTaken), "with another client's account";
        "intent-wallet" => Stops(WalletState), "with a wallet that there is not";
        "intent-wallet-of-another" => Stops(IdTaken), "with another wallet";
        "intent-account-and-wallet-of-another" => Stops(IdTaken), "with another client's account and the wallet of it";
        "intent-nothing" => Stops(IdTaken), "with nothing changed";
    },
    group! { "screening", "What compliance never said, or has said since, and the custody server forges or withholds":
        "screening-with-strangers-signature" => Stops(ScreeningInvalid), "a screening result with a stranger's signature";
        "screening-of-smaller-payment" => Stops(ScreeningInvalid), "the screening result of a smaller withdrawal with the same id";
        "screening-again-after-refusal" => Stops(ScreeningInvalid), "an earlier screening result once more, after compliance refused the withdrawal";
        "screening-that-counts-for-longer" => Stops(ScreeningInvalid), "a screening result that counts for longer than the compliance server said";
        "screening-by-officers-who-were-not-asked" => Stops(ScreeningInvalid), "a screening result by compliance officers who were not asked";
        "screening-without-responses" => Stops(ScreeningMissing), "a withdrawal that users are asked about before compliance has responded";
        "screening-deposit-credited-unchecked" => Stops(LogUnlawful), "a deposit credited before it was screened";
        "screening-list-without-entry-before" => Stops(ListInvalid), "a sanctions list, without the entry before that names an address";
        "screening-list-without-address" => Stops(ScreeningInvalid), "a sanctions list without an address that the compliance server read in it";
        "screening-payment-to-listed-address" => Stops(DestinationListed), "a new withdrawal to an address on a sanctions list";
        "screening-newer-lists-withheld" => Refused(ScreeningMissing), "a withdrawal, with a sanctions list that is too old";
        "screening-newer-responses-withheld" => Refused(ScreeningMissing), "a withdrawal whose screening result is too old";
        "screening-refused-since" => Refused(ScreeningRefused), "an approved withdrawal that compliance has refused since";
        "screening-destination-listed-since" => Refused(DestinationListed), "an approved withdrawal to an address that was listed since";
    },
    group! { "compliance", "An attacker who also has the compliance server's key":
        "compliance-clears-unapproved-transfer" => Refused(TransferState), "a withdrawal that it has cleared, and that no user approved";
        "compliance-asks-for-payment" => Stops(RoleMissing), "a withdrawal that it asks for";
        "compliance-approves-payment" => Stops(RoleMissing), "its approval of a withdrawal";
        "compliance-changes-policy" => Stops(RoleMissing), "a policy that it tightens";
        "compliance-clears-listed-address" => Stops(ScreeningInvalid), "its word that a destination is on no sanctions list";
        "compliance-responses-in-advance" => Stops(ScreeningInvalid), "a screening result dated tomorrow";
        "compliance-holds-deposit" => Stops(LogUnlawful), "a client's deposit that it sends elsewhere, without officers";
        "compliance-forges-clients-signature" => Stops(ScreeningInvalid), "a client's signature for an address, which it made up";
        "compliance-gives-higher-class" => Stops(ClientStatus), "a new client with a higher class than the lowest";
        "compliance-empties-list" => Stops(ListInvalid), "a sanctions list without entries, accepted by no officer";
        "compliance-responses-after-its-removal" => Refused(ScreeningMissing), "a withdrawal that it cleared before users removed it";
    },
    group! { "observer", "What the server says of a blockchain, and too few observers have seen":
        "observer-deposit-credited-unobserved" => Stops(LogUnlawful), "an invented deposit, credited without observers";
        "observer-deposit-credited-by-one" => Stops(LogUnlawful), "the same, with the signature of one observer where two must agree";
        "observer-counted-after-its-removal" => Stops(LogUnlawful), "the same, with two observers, of which users have removed one since";
        "observer-gas-credited-as-deposit" => Stops(LogUnlawful), "a deposit that two observers have seen, but that an address of ours paid with a transaction that the log lacks";
        "observer-counted-twice" => Stops(LogUnlawful), "the same observer's signature once more";
        "observer-signature-about-another-amount" => Stops(AttestationInvalid), "an observer's signature about a smaller deposit with the same id";
        "observer-signature-from-second-log" => Stops(AttestationInvalid), "an observer's signature from a second log, whose policy requires fewer confirmations";
        "observer-signature-from-before-reorg" => Stops(AttestationInvalid), "an observer's signature about the block that a deposit was in before";
        "observer-signature-after-its-removal" => Stops(RoleMissing), "a new signature of an observer that users have removed";
        "observer-deposit-held-unobserved" => Stops(ObserversMissing), "a proposal to return an invented deposit to its sender";
        "observer-balance-credited-unobserved" => Stops(LogUnlawful), "the credit of a balance deposit that no observer has attested";
        "observer-balance-replayed-as-payment" => Stops(DepositState), "a real payment whose funds a balance deposit has already credited";
        "observer-payment-replayed-as-balance" => Stops(DepositState), "a balance deposit of funds that a real payment has already credited";
        "observer-reserves-proven-unobserved" => Stops(ObserversMissing), "a wallet that counts in a proof of reserves, although no observer has seen what it holds";
        "observer-cancellation-unobserved" => Stops(ObserversMissing), "a cancellation that it calls confirmed, while it hides the signed payment";
        "observer-failure-unobserved" => Stops(ObserversMissing), "a signed withdrawal that it calls failed";
        "observer-next-attempt-on-tron-unobserved" => Stops(ObserversMissing), "another transaction for a transfer on Tron, although a block may have the first";
    },
];
