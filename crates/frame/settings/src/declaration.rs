//! Macros that declare each key once. The comment above a key is its help in `conclave config keys` and in the manual.

/// A structure with its defaults, and the table of the keys that fill it.
///
/// The fields of the first block have no key. The head of the second names the table, the section, the type of the whole section,
/// and the path from there to this structure. Each of its fields has a type, a default and a [`Kind`](crate::Kind).
/// `as` names a key that differs from its field. Any [`Mark`](crate::Mark)s follow in brackets. The test below shows all forms.
#[macro_export]
macro_rules! section {
    (
        $(#[$attribute:meta])*
        $visibility:vis struct $name:ident { $($(#[$about:meta])* $plain:ident: $plain_type:ty = $initial:expr;)* }
        $table_visibility:vis const $table:ident: $section:literal in $whole:ident $path:tt {$(
            $(#[doc = $help:literal])+
            $field:ident $(as $key:literal)?: $type:ty = $default:expr => $kind:ident $(($($range:expr),+))? $([$($mark:ident),+])?;
        )+}
    ) => {
        $(#[$attribute])*
        $visibility struct $name {
            $($(#[$about])* $visibility $plain: $plain_type,)*
            $($(#[doc = $help])+ $visibility $field: $type,)+
        }

        impl Default for $name {
            fn default() -> $name {
                $name { $($plain: $initial,)* $($field: $default,)+ }
            }
        }

        $table_visibility const $table: &[$crate::SettingKey<$whole>] = &[$(
            $crate::marked_key(
                $crate::section!(@name $section $field $($key)?),
                $crate::Kind::$kind($crate::section!(@field $whole $path $field) $($(, $range)+)?),
                $crate::Presence::Default,
                &[$($($crate::Mark::$mark),+)?],
                concat!($($help),+).trim_ascii_start(),
            )
        ),+];
    };
    (@name $section:literal $field:ident) => { concat!($section, ".", stringify!($field)) };
    (@name $section:literal $field:ident $key:literal) => { concat!($section, ".", $key) };
    (@field $whole:ident [$($step:ident)?] $field:ident) => { |whole: &mut $whole| &mut whole$(.$step)?.$field };
}

/// A table of keys whose fields are declared elsewhere. Each has its name, the path of its field, and its [`Kind`](crate::Kind).
/// [`Mark`](crate::Mark)s in brackets, and a [`Presence`](crate::Presence) other than the default, may follow.
#[macro_export]
macro_rules! keys {
    ($(
        $(#[doc = $help:literal])+
        $name:literal: $($step:ident).+ => $kind:ident $(($($range:expr),+))? $([$($mark:ident),+])? $(, $presence:ident)?;
    )+) => {
        &[$($crate::marked_key(
            $name,
            $crate::Kind::$kind(|whole| &mut whole.$($step).+ $($(, $range)+)?),
            [$($crate::Presence::$presence,)? $crate::Presence::Default][0],
            &[$($($crate::Mark::$mark),+)?],
            concat!($($help),+).trim_ascii_start(),
        )),+]
    };
}

#[cfg(test)]
mod tests {
    use crate::{KIB, Keys, Mark, Presence, Section, SettingKey};

    crate::section! {
        #[derive(Clone)]
        struct Settings {
            cache: Cache = Cache::default();
            name: String = String::new();
        }
        const OWN: "x" in Settings[] {
            /// Tries.
            /// Further ones fail.
            tries: u8 = 3 => Count(1, 9);
        }
    }

    crate::section! {
        #[derive(Clone)]
        struct Cache {}
        const CACHE: "x" in Settings[cache] {
            /// Size.
            bytes as "cache_bytes": usize = 2048 => Bytes(KIB, 4 * KIB) [Tuning, Local];
        }
    }

    impl crate::Values for Settings {}

    const NAME: &[SettingKey<Settings>] = crate::keys! {
        /// Name.
        "x.name": name => Text [File], Own;
    };
    const KEYS: Keys<Settings> = &[OWN, CACHE, NAME];

    #[test]
    fn a_declaration_gives_the_field_the_default_and_the_key() {
        let mut section = Section::new(KEYS);
        let keys: Vec<_> = section.keys().into_iter().map(|key| (key.name, key.help, key.presence)).collect();
        let expected = [
            ("x.tries", "Tries. Further ones fail.", Presence::Default),
            ("x.cache_bytes", "Size.", Presence::Default),
            ("x.name", "Name.", Presence::Own),
        ];
        assert_eq!(keys, expected);
        let marks: Vec<_> = section.keys().iter().map(|key| key.marks.to_vec()).collect();
        assert_eq!(marks, [vec![], vec![Mark::Tuning, Mark::Local], vec![Mark::File]]);
        assert_eq!([section.show("x.tries"), section.show("x.cache_bytes")], ["3", "2KiB"]);
        for (key, value) in [("x.tries", "7"), ("x.cache_bytes", "4KiB"), ("x.name", "a")] {
            section.read(key, value).unwrap();
        }
        let Settings { tries, cache, name } = section.values();
        assert_eq!((*tries, cache.bytes, name.as_str()), (7, 4096, "a"));
    }
}
