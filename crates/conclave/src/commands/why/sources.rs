//! Sources of the diaries: the answers of the members, and the files of those that do not answer.

use admin::Report;
use admin::client::get_json;
use admin::source::Source;
use admin::why::{MemberDiary, Origin, WHOLE_DIARY};
use node::DiaryEntry;

/// Asks all members at once, and reads the files of those that do not answer.
pub(super) async fn collect_diaries(sources: Vec<Source>) -> Vec<MemberDiary> {
    let asked: Vec<_> = sources.into_iter().map(|source| tokio::spawn(collect_diary(source))).collect();
    let mut diaries = Vec::with_capacity(asked.len());
    for diary in asked {
        diaries.push(diary.await.expect("asking a member does not panic and is not cancelled"));
    }
    diaries
}

async fn collect_diary(source: Source) -> MemberDiary {
    let (name, problem) = match fetch_diary(&source).await {
        Ok((report, entries)) => {
            let name = report.name.clone();
            return MemberDiary { name, origin: Origin::Answer, problem: None, report: Some(report), entries };
        }
        Err(problem) => (source.name, format!("{problem:#}")),
    };
    let files = source.data.map(|data| node::read_diary(&data));
    let (origin, entries, problem) = match files {
        Some(Ok(diary)) => (Origin::Files, diary.entries, problem),
        Some(Err(unreadable)) => (Origin::Nothing, Vec::new(), format!("{problem}; its files: {unreadable}")),
        None => (Origin::Nothing, Vec::new(), problem),
    };
    MemberDiary { name, origin, problem: Some(problem), report: None, entries }
}

/// The status and the diary of a member that answers.
async fn fetch_diary(source: &Source) -> anyhow::Result<(Report, Vec<DiaryEntry>)> {
    Ok((source.status().await?, get_json(&source.admin, WHOLE_DIARY).await?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_silent_member_is_heard_by_its_files() {
        let folder = tempfile::tempdir().unwrap();
        let lone = Source {
            name: "m1".to_owned(),
            admin: "127.0.0.1:1".to_owned(),
            data: Some(folder.path().into()),
            ..Source::default()
        };
        let heard = collect_diaries(vec![lone.clone(), Source { data: None, name: "m2".to_owned(), ..lone }]).await;
        assert_eq!((heard[0].origin, heard[1].origin), (Origin::Files, Origin::Nothing));
        assert!(heard[1].problem.as_deref().is_some_and(|problem| problem.contains("cannot connect to 127.0.0.1:1")));
    }
}
