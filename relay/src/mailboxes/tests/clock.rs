//! Wrong clocks delete nothing, and right ones expire mailboxes.

use super::{DAY, Fixture, IDS, Mailbox, TODAY};

/// Returns a relay that has run for a month. Its mailbox has a file, a file that has just become
/// garbage, an unfinished upload, and an unused object.
fn running_relay() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.run_days(30);
    IDS[..2].iter().for_each(|id| fixture.write(*id, 0, b"x").unwrap());
    fixture.update(|mailbox| mailbox.name_files(&IDS[..1], true).unwrap());
    fixture.put(1, 0, Ok(())).unwrap();
    fixture.open().write_file(IDS[2], 0, b"x", |_, _| Ok(())).unwrap();
    fixture.sweep();
    fixture
}

fn exists(fixture: &Fixture) -> bool {
    fixture.open().size() > 0
}

#[test]
fn starts_with_wrong_clocks_delete_nothing() {
    for days_ahead in [
        &[120][..],
        &[2],
        &[36_500],
        &[-120],
        &[-20_000],
        &[120, 120, 120, 120, 120],
        &[120, 240, 360],
        &[120, 0, 120, 0, 121, 0, 124],
        &[-120, 0, 120],
    ] {
        let mut fixture = running_relay();
        let (today, objects) = (fixture.now, fixture.objects().len());
        for days in days_ahead.iter().chain(&[0]) {
            fixture.restart(today.saturating_add_signed(days * DAY as i64));
            fixture.run(60);
            assert_eq!(fixture.objects().len(), objects, "{days_ahead:?}");
        }
    }
}

#[test]
fn a_process_with_a_wrong_clock_expires_only_by_its_own_running_time() {
    let mut fixture = running_relay();
    fixture.restart(fixture.now + 120 * DAY);
    assert!(fixture.has_metric(&format!("clock_offset_seconds {}", 120 * DAY)));
    fixture.run_days(90);
    assert!(exists(&fixture));
    fixture.run_days(1);
    assert!(!exists(&fixture));
}

#[test]
fn a_clock_that_jumps_while_the_relay_runs_deletes_nothing() {
    let mut fixture = running_relay();
    fixture.now += 120 * DAY;
    fixture.run_days(10);
    fixture.restart(fixture.now - 120 * DAY);
    assert!(exists(&fixture));
}

#[test]
fn a_relay_that_runs_for_a_moment_each_day_expires_mailboxes() {
    let mut fixture = running_relay();
    let days = (1..200).find(|_| {
        fixture.restart(fixture.now + DAY);
        !exists(&fixture)
    });
    assert_eq!(days, Some(92));
}

#[test]
fn a_long_pause_counts_once_the_clock_has_been_steady_for_three_days() {
    let mut fixture = running_relay();
    fixture.restart(fixture.now + 120 * DAY);
    fixture.name = super::name(2);
    fixture.write(IDS[0], 0, b"new").unwrap();
    let mailboxes = [(); 3].map(|()| {
        fixture.restart(fixture.now + DAY);
        fixture.mailboxes.metrics.mailboxes.get()
    });
    assert_eq!(mailboxes, [2, 2, 1]);
    assert!(exists(&fixture));
}

#[test]
fn a_mailbox_that_is_made_under_a_wrong_clock_lives_as_long_as_any_other() {
    for wrong in [TODAY - 120 * DAY, TODAY + 36_500 * DAY] {
        let mut fixture = Fixture::new();
        fixture.restart(wrong);
        fixture.write(IDS[0], 0, b"x").unwrap();
        fixture.update(Mailbox::record_visit);
        fixture.restart(TODAY);
        fixture.run_days(4);
        fixture.restart(fixture.now);
        fixture.run_days(86);
        assert!(exists(&fixture));
        // A stamp in the future is corrected once the clock has been steady for three days.
        fixture.run_days(5);
        assert!(!exists(&fixture));
    }
}

#[test]
fn without_its_record_a_relay_trusts_no_clock() {
    let mut fixture = running_relay();
    std::fs::write(fixture.data.path().join("mailboxes/relay"), "damaged").unwrap();
    fixture.restart(fixture.now + 120 * DAY);
    assert!(exists(&fixture));
}

#[test]
fn a_start_with_a_clock_that_is_behind_takes_no_visit_back() {
    let mut fixture = running_relay();
    let today = fixture.now;
    std::fs::remove_file(fixture.data.path().join("mailboxes/relay")).unwrap();
    fixture.restart(today - 120 * DAY);
    (0..6).for_each(|days| fixture.restart(today + days * DAY));
    assert!(exists(&fixture));
}
