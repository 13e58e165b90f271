//! An ensemble under load in which one member after the other dies at a crash site, is started again, and must have
//! everything.

use super::ensemble::Ensemble;
use super::load::Load;

/// Members and their clients.
pub(crate) struct Scenario {
    pub(crate) ensemble: Ensemble,
    pub(crate) load: Load,
    /// How many members have died: whose turn it is.
    pub(crate) deaths: usize,
    /// How many sizes of segments were given to anybody: all are different.
    sizes: usize,
}

impl Scenario {
    /// Starts so many; `configure` may change configurations before that.
    pub(crate) fn start(members: usize, configure: impl FnOnce(&Ensemble)) -> Scenario {
        let mut ensemble = Ensemble::plan(members);
        configure(&ensemble);
        (0..members).for_each(|place| ensemble.launch(place, None));
        ensemble.leader();
        let endpoints: Vec<String> = ensemble.members().iter().map(|member| member.etcd.clone()).collect();
        Scenario { ensemble, load: Load::start(&endpoints), deaths: 0, sizes: 0 }
    }

    /// Somebody who follows; another one each time.
    pub(crate) fn follower(&self) -> usize {
        self.ensemble.follower(self.deaths)
    }

    /// A running member dies at the site, under load.
    pub(crate) fn dies(&mut self, place: usize, site: &str) {
        if site == "log.segment.after-create" {
            self.loses_spares(place);
        }
        if ["diary.before-sync", "diary.after-sync"].contains(&site) {
            // It is synced when nothing more is to be written, and a change of the membership stands in it for sure. An earlier
            // sync may end the member too, and then no write could finish. So the pause comes first.
            self.load.pause();
            self.ensemble.arm(place, site);
            self.ensemble.change_membership();
        } else {
            self.ensemble.arm(place, site);
            self.load.go_on();
        }
        self.ensemble.wait_for_death(place, site);
    }

    /// The same, and everything is compared.
    pub(crate) fn dies_at_work(&mut self, place: usize, site: &str) {
        self.dies(place, site);
        self.comes_back(place, site);
    }

    /// Gives a member segments of another size: what it has cannot be used again, and the next one is made anew. The load
    /// is left paused, so that it is not made before anybody looks.
    fn loses_spares(&mut self, place: usize) {
        self.load.pause();
        let leads = self.ensemble.leader() == place;
        self.ensemble.kill(place);
        self.sizes += 1;
        self.ensemble.set_segment_size(place, &format!("{}KiB", 1024 + 4 * self.sizes));
        self.ensemble.restart(place);
        if leads {
            self.ensemble.make_leader(place);
        }
    }

    /// A member that is down dies at the site while it starts or soon after, and everything is compared.
    pub(crate) fn dies_on_the_way_back(&mut self, place: usize, site: &str) {
        self.ensemble.launch(place, Some(site));
        self.ensemble.wait_for_death(place, site);
        self.comes_back(place, site);
    }

    /// A member that died is started again, and everything is compared.
    pub(crate) fn comes_back(&mut self, place: usize, site: &str) {
        self.ensemble.restart(place);
        self.compare(place, site);
        self.deaths += 1;
    }

    /// All members must have equal states, and this one everything that was acknowledged.
    pub(crate) fn compare(&mut self, place: usize, what: &str) {
        self.load.pause();
        self.ensemble.assert_equal(what);
        self.load.check(&self.ensemble.members()[place].etcd, what);
        self.load.go_on();
    }

    /// Whatever came in between, in the end all of them have everything.
    pub(crate) fn end(mut self) {
        (0..self.ensemble.members().len()).for_each(|place| self.compare(place, "the end"));
    }
}
