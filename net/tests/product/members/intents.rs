//! Judges each change of each honest log by the requests that people have made.
//!
//! * A policy states the intents of its person's calls, no more and no fewer.
//! * The roles are those that the intents of the admins give. A merge loses none of them.
//! * A witness attests only by a usable invitation, and nobody loses an enrollment to another
//!   attestation.
//! * A newcomer without an enrollment waits where the admins see it.
//! * A removal is undone only with a key whose ender has not seen it, and then it is reported.

use std::{collections::BTreeSet, sync::Arc};

use gossipstore_core::{
    id::MemberId,
    membership::{Body, Enrollment, Identity, Log, Member, Operation, Role, Value},
};

use super::{
    Checked, World,
    calls::{Call, Caller, Intent, Intents, removes, standing, stated_in},
    check,
    forgery::is_made_up,
    meaning::Meaning,
};

/// The removals and the ends of keys that people have asked for.
#[derive(Default)]
pub(super) struct RemovalHistory {
    /// Each with the admin that has asked.
    removals: Vec<(Enrollment, Identity)>,
    endings: Vec<Ending>,
    /// The removed enrollments that had to wait, and that a person has then let in again.
    accepted: Vec<Enrollment>,
    /// Whether somebody has chosen not to hear of a former admin, or has trimmed its statements.
    pub(super) has_muted: bool,
    has_trimmed: bool,
}

struct Ending {
    ended: Identity,
    successor: Identity,
    /// The intents of the ended key and the admins, as the successor saw them.
    seen: Intents,
    admins: BTreeSet<Identity>,
    is_owner: bool,
}

impl World {
    /// Checks one step of a log. A device gives its member, and the call that has caused the step.
    pub(super) fn check_step(
        &mut self,
        before: &Log,
        after: &Log,
        me: Option<Identity>,
        call: Option<&Call>,
    ) -> Checked {
        let made = Vec::from_iter(
            after
                .operations()
                .iter()
                .filter(|one| !one.is_name() && !self.oracle.has(one))
                .cloned(),
        );
        for invitation in after.invitations() {
            self.oracle.terms.entry(invitation.id).or_insert(invitation.terms);
        }
        let [old, new] = [before, after].map(|log| self.oracle.positions(log));
        for operation in &made {
            if operation.is_policy() {
                check(Some(operation.draft.member) == me, "a policy comes from nowhere")?;
                self.check_policy(operation, before, after, call)?;
            } else if operation
                .witness()
                .is_some_and(|witness| witness != operation.signer || after.contains(&operation.id))
            {
                let attested = made
                    .iter()
                    .filter(|join| join.join().is_some())
                    .map(|join| self.oracle.add(join));
                let earlier = &new - &attested.collect();
                let is_usable = self
                    .meaning(&earlier)
                    .is_usable(&operation.enrollment().invitation, self.seconds());
                check(is_usable, "a witness attests by an invitation that has ended")?;
            } else {
                check(
                    call.is_some() || operation.join().is_some(),
                    "a device decides by itself",
                )?;
            }
        }
        check_roles(&self.meaning(&new), before, after)?;
        check_roles(&self.meaning(&(&old | &new)), before, after)
            .map_err(|fault| format!("a merge has lost an operation: {fault}"))?;
        check_complete(before, after)
    }

    /// Checks at rest that each removal holds, or that a stated limit applies and is reported.
    pub(super) fn check_removals(&mut self, owner: usize) -> Checked {
        let log = self.devices[owner].log();
        let list = self.devices[owner].store().members().list();
        for (enrollment, admin) in self.history.removals.clone() {
            let is_back = |member: &Member| {
                member.role.is_some_and(|role| role < Role::Admin) && member.enrollments().any(|own| own == enrollment)
            };
            if log.member(&enrollment.member).is_some_and(is_back) && !self.history.has_trimmed {
                check(
                    self.history.is_missed(enrollment, admin, 3),
                    &format!("the removal of {enrollment:?} is undone"),
                )?;
                let id = MemberId::of(&enrollment.member).to_string();
                let is_reported = list.members.iter().any(|member| member.id == id && member.returned);
                check(
                    is_reported || self.history.has_muted || self.history.accepted.contains(&enrollment),
                    &format!("nobody is told that {enrollment:?} is back"),
                )?;
                self.count("undone removals");
            }
        }
        Ok(())
    }

    fn check_policy(&mut self, policy: &Arc<Operation>, before: &Log, after: &Log, call: Option<&Call>) -> Checked {
        let me = policy.draft.member;
        let known = self.oracle.positions(before);
        let meaning = self.meaning(&known);
        let earlier = meaning.intents_of(me);
        let stated = stated_in(policy);
        let mut caller = Caller {
            me,
            log: before,
            meaning: &meaning,
            now: self.seconds(),
            intents: earlier.clone(),
        };
        if let Some(call) = call {
            caller.make(call);
            self.history.record(call, &caller);
        }
        match call {
            Some(Call::Invite) => caller.intents.extend(
                stated
                    .difference(&earlier)
                    .find(|intent| matches!(intent, Intent::Invite(_))),
            ),
            Some(Call::Purge(members)) if members.iter().any(|member| meaning.admins.contains(member)) => {
                return self.check_purge(members, before, after);
            }
            _ => {}
        }
        let asked = standing(&caller.intents);
        check(
            stated == asked,
            &format!("a policy adds {:?} and lacks {:?}", &stated - &asked, &asked - &stated),
        )
    }

    /// A purge lets nobody in, takes only the admin's own newcomers, and keeps no made-up ids.
    fn check_purge(&mut self, purged: &[Identity], before: &Log, after: &Log) -> Checked {
        self.count("purges");
        self.history.has_muted = true;
        let all = self.oracle.all();
        let [old, new] = [before, after].map(|log| self.oracle.positions(log));
        let joins = (0..all.len()).filter(|at| all[*at].join().is_some()).collect();
        let is_purged = |at: &usize| all[*at].is_policy() && purged.contains(&all[*at].draft.member);
        let handed = |at: &usize| {
            before
                .handovers()
                .iter()
                .any(|last| matches!(last.draft.body, Body::Handover(last) if last.policy == all[*at].id))
        };
        let others = self.meaning(&old.iter().copied().filter(|at| !is_purged(at) || handed(at)).collect());
        // The joins of admins that a log lacks would bring their policies to life.
        let [was, is] = [&old, &new].map(|set| self.meaning(&(set | &joins)));
        check(
            is.roles
                .iter()
                .all(|(member, role)| was.roles.get(member) >= Some(role)),
            "a purge lets somebody in",
        )?;
        for member in before
            .members()
            .iter()
            .filter(|member| member.granted < Role::Admin && !purged.contains(&member.identity))
        {
            let is_others = |join: &Arc<Operation>| {
                !purged.contains(&join.join().unwrap().inviter)
                    && (others.given.contains_key(&join.enrollment())
                        || others.attested.contains_key(&join.enrollment()))
            };
            check(
                member.joins.iter().any(is_others) == after.member(&member.identity).is_some(),
                "a purge takes the wrong members",
            )?;
        }
        let made_up = |intents: &Intents| {
            intents
                .iter()
                .filter(|intent| matches!(intent, Intent::Remove(enrollment) if is_made_up(enrollment)))
                .count()
        };
        self.history.has_trimmed |= made_up(&was.intents) > 0;
        check(
            made_up(&is.intents) <= made_up(&others.intents),
            "a purge reissues made-up ids",
        )
    }
}

impl RemovalHistory {
    fn record(&mut self, call: &Call, caller: &Caller<'_>) {
        let Caller { me, log, meaning, .. } = *caller;
        let (removed, ended) = match call {
            Call::Remove(members) | Call::Purge(members) => (
                members.iter().flat_map(|member| log.enrollments_of(member)).collect(),
                members.clone(),
            ),
            Call::Ban(id) => (
                log.joins_by(*id)
                    .map(|join| join.enrollment())
                    .filter(|enrollment| !meaning.admins.contains(&enrollment.member))
                    .collect(),
                vec![],
            ),
            Call::SetRole(member, role) if *role < Role::Admin => (vec![], vec![*member]),
            Call::Readmit(member) if meaning.admins.contains(member) => (vec![], vec![*member]),
            Call::HandOver(successor) if caller.is_former_owner(*successor) => (vec![], vec![me, *successor]),
            Call::Rekey | Call::HandOver(_) => (vec![], vec![me]),
            _ => (Vec::new(), vec![]),
        };
        if me == meaning.owner.member && !meaning.handed.is_empty() && !ended.is_empty() {
            // This ends the policy of its handover.
            self.end(me, me, meaning);
        }
        if let Call::SetRole(member, _) = call {
            let waiting = log
                .waiting()
                .map(|join| join.enrollment())
                .filter(|enrollment| enrollment.member == *member);
            self.accepted
                .extend(waiting.filter(|enrollment| self.removals.iter().any(|(removed, _)| removed == enrollment)));
        }
        self.has_muted |= matches!(call, Call::KeepReturned);
        self.removals
            .extend(removed.into_iter().map(|enrollment| (enrollment, me)));
        ended
            .into_iter()
            .filter(|ended| *ended == me || me == meaning.owner.member)
            .for_each(|ended| self.end(ended, me, meaning));
    }

    pub(super) fn end(&mut self, ended: Identity, successor: Identity, meaning: &Meaning) {
        self.endings.push(Ending {
            ended,
            successor,
            seen: if meaning.admins.contains(&ended) {
                meaning.intents_of(ended)
            } else {
                Intents::new()
            },
            admins: meaning.admins.clone(),
            is_owner: ended == meaning.owner.member,
        });
    }

    /// Returns whether somebody has ended the admin's key without seeing the removal, or the
    /// owner's without seeing the admin.
    fn is_missed(&self, enrollment: Enrollment, admin: Identity, depth: usize) -> bool {
        self.endings.iter().any(|ending| match ending.ended == admin {
            true => {
                !removes(&ending.seen, enrollment)
                    || depth > 0 && self.is_missed(enrollment, ending.successor, depth - 1)
            }
            false => ending.is_owner && !ending.admins.contains(&admin),
        })
    }
}

fn check_roles(meaning: &Meaning, before: &Log, log: &Log) -> Checked {
    let enrollments_of = |log: &Log| BTreeSet::from_iter(log.members().iter().flat_map(Member::enrollments));
    let [had, enrollments] = [before, log].map(enrollments_of);
    check(
        log.owner() == meaning.owner.member,
        "the owner is not the last successor",
    )?;
    check(
        meaning.given.keys().all(|enrollment| enrollments.contains(enrollment)),
        "an accepted member has no enrollment",
    )?;
    check(
        log.invitations().iter().map(|open| &open.id).eq(meaning.open.keys()),
        "the wrong invitations are open",
    )?;
    for open in log.invitations() {
        let has_rekey = enrollments
            .iter()
            .any(|enrollment| enrollment.invitation == open.id && meaning.generations.contains_key(&enrollment.member));
        check(
            open.has_lapsed == has_rekey,
            "an invitation that a thief may hold is usable",
        )?;
    }
    for member in log.members() {
        let roles = Option::<Vec<_>>::from_iter(member.enrollments().map(|enrollment| {
            meaning
                .given
                .get(&enrollment)
                .or(meaning.attested.get(&enrollment))
                .copied()
        }));
        let role = roles
            .ok_or("a member has an enrollment that nobody gave")?
            .into_iter()
            .max();
        check(role == Some(member.granted), "a member has a role that nobody gave")?;
        check(
            meaning.keys[&member.identity] == member.keys.signing,
            "an old key counts",
        )?;
        check(
            member.role.is_none()
                == member
                    .enrollments()
                    .any(|enrollment| meaning.left.contains(&enrollment)),
            "a member has left without asking, or stays",
        )?;
    }
    for (id, terms) in &meaning.open {
        let taken = Vec::from_iter(enrollments.iter().filter(|enrollment| enrollment.invitation == *id));
        let by_attestation = taken
            .iter()
            .filter(|enrollment| meaning.attested.contains_key(enrollment))
            .count();
        check(
            by_attestation <= terms.uses as usize,
            "an invitation has more members than uses",
        )?;
        for enrollment in meaning
            .attested
            .keys()
            .filter(|enrollment| enrollment.invitation == *id && !enrollments.contains(enrollment))
        {
            check(
                taken.len() >= terms.uses as usize,
                "a newcomer waits although an enrollment is free",
            )?;
            let was_given = before
                .table()
                .statements()
                .iter()
                .any(|statement| statement.enrollment == *enrollment && statement.value.role().is_some())
                || before.owner() == enrollment.member;
            check(
                !had.contains(enrollment) || was_given,
                "a member loses its enrollment to another newcomer",
            )?;
        }
    }
    for join in before
        .members()
        .iter()
        .flat_map(|member| &member.joins)
        .filter(|join| join.witness().is_some())
        // Only a forged statement enrolls the holder of a public link, and it has nothing to
        // wait for.
        .filter(|join| {
            meaning
                .open
                .get(&join.enrollment().invitation)
                .is_none_or(|terms| terms.uses > 0)
        })
    {
        let is_shown = log.member(&join.draft.member).is_some() || log.waiting().any(|waiting| waiting.id == join.id);
        check(
            is_shown || removes(&meaning.intents, join.enrollment()),
            "a member disappears, and nobody asked",
        )?;
    }
    let is_of_removed = |one: &Arc<Operation>| {
        one.join().is_some()
            && removes(&meaning.intents, one.enrollment())
            && !meaning.given.contains_key(&one.enrollment())
    };
    check(
        !log.operations().iter().any(is_of_removed),
        "a removed member is stored",
    )
}

/// A relay cannot void statements by passing on a rekey or a handover without its policy.
pub(super) fn check_complete(before: &Log, log: &Log) -> Checked {
    if let Some(Body::Handover(last)) = log.handovers().last().map(|last| &last.draft.body) {
        check(log.contains(&last.policy), "a handover counts without its policy")?;
    }
    for admin in log.members().iter().filter(|member| member.granted == Role::Admin) {
        let policies = |log: &Log| {
            let key = log
                .member(&admin.identity)
                .filter(|admin| admin.granted == Role::Admin)
                .map(Member::credential);
            log.operations()
                .iter()
                .filter(|policy| policy.is_policy() && Some(policy.credential()) == key)
                .cloned()
                .collect::<Vec<_>>()
        };
        let had_statements = policies(before).iter().any(|policy| before.is_decision(policy));
        let names_policy = admin
            .rekey
            .iter()
            .any(|rekey| matches!(&rekey.draft.body, Body::Rekey(rekey) if rekey.has_policy));
        let is_reissued =
            log.table().statements().iter().any(|statement| {
                statement.value >= Value::Key && statement.enrollment.member == admin.credential().id()
            });
        check(
            !(names_policy && had_statements && policies(log).is_empty()) || is_reissued,
            "a rekey counts without its policy",
        )?;
    }
    Ok(())
}
