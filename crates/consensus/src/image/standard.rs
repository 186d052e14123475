//! Images of the types of the standard library.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use super::{Image, ImageError, Loader, SHARED_FROM, Saver};

impl Image for u8 {
    fn save(&self, to: &mut Saver) {
        to.bytes.push(*self);
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        from.array().map(Self::from_le_bytes)
    }

    fn save_list(items: &[Self], to: &mut Saver) {
        to.bytes(items);
    }

    fn load_list(from: &mut Loader<'_>) -> Result<Vec<Self>, ImageError> {
        from.bytes().map(<[u8]>::to_vec)
    }
}

macro_rules! unsigned {
    ($($type:ty),*) => {$(
        impl Image for $type {
            fn save(&self, to: &mut Saver) {
                to.number(*self as u64);
            }

            fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
                Self::try_from(from.number()?).map_err(|_| ImageError::value::<Self>())
            }
        }
    )*};
}

unsigned!(u16, u32, u64, usize);

impl Image for i64 {
    fn save(&self, to: &mut Saver) {
        to.number(self.cast_unsigned());
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        from.number().map(u64::cast_signed)
    }
}

impl Image for AtomicI64 {
    fn save(&self, to: &mut Saver) {
        self.load(Ordering::Relaxed).save(to);
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        i64::load(from).map(Self::new)
    }
}

impl Image for bool {
    fn save(&self, to: &mut Saver) {
        u8::from(*self).save(to);
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        match u8::load(from)? {
            byte @ (0 | 1) => Ok(byte == 1),
            _ => Err(ImageError::value::<Self>()),
        }
    }
}

impl Image for String {
    fn save(&self, to: &mut Saver) {
        to.bytes(self.as_bytes());
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        from.decoded(|bytes| Self::from_utf8(bytes.to_vec()).ok())
    }
}

impl Image for Cow<'static, str> {
    fn save(&self, to: &mut Saver) {
        to.bytes(self.as_bytes());
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        String::load(from).map(Cow::Owned)
    }
}

/// Loading leaks the text. Only the reasons for the faults of a frame have this type, and only a
/// replay loads them.
impl Image for &'static str {
    fn save(&self, to: &mut Saver) {
        to.bytes(self.as_bytes());
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        Ok(String::load(from)?.leak())
    }
}

impl Image for Arc<[u8]> {
    fn save(&self, to: &mut Saver) {
        if self.len() < SHARED_FROM { to.bytes(self) } else { to.shared_bytes(self) }
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        from.bytes().map(Self::from)
    }
}

impl Image for Arc<str> {
    fn save(&self, to: &mut Saver) {
        to.bytes(self.as_bytes());
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        String::load(from).map(Self::from)
    }
}

impl Image for () {
    fn save(&self, _: &mut Saver) {}

    fn load(_: &mut Loader<'_>) -> Result<Self, ImageError> {
        Ok(())
    }
}

macro_rules! pointer {
    ($($pointer:ident),*) => {$(
        impl<T: Image> Image for $pointer<T> {
            fn save(&self, to: &mut Saver) {
                T::save(self, to);
            }

            fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
                T::load(from).map(Self::new)
            }
        }
    )*};
}

pointer!(Arc, Box);

impl<T> Image for PhantomData<T> {
    fn save(&self, _: &mut Saver) {}

    fn load(_: &mut Loader<'_>) -> Result<Self, ImageError> {
        Ok(Self)
    }
}

impl<T: Image> Image for Option<T> {
    fn save(&self, to: &mut Saver) {
        self.is_some().save(to);
        if let Some(value) = self {
            value.save(to);
        }
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        bool::load(from)?.then(|| T::load(from)).transpose()
    }
}

impl<T: Image, E: Image> Image for Result<T, E> {
    fn save(&self, to: &mut Saver) {
        self.is_ok().save(to);
        match self {
            Ok(value) => value.save(to),
            Err(error) => error.save(to),
        }
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        Ok(if bool::load(from)? { Ok(T::load(from)?) } else { Err(E::load(from)?) })
    }
}

impl<T: Image> Image for Vec<T> {
    fn save(&self, to: &mut Saver) {
        T::save_list(self, to);
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        T::load_list(from)
    }
}

impl<T: Image, const N: usize> Image for [T; N] {
    fn save(&self, to: &mut Saver) {
        T::save_list(self, to);
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        T::load_list(from)?.try_into().map_err(|_| ImageError::value::<Self>())
    }
}

impl<T: Image> Image for VecDeque<T> {
    fn save(&self, to: &mut Saver) {
        to.items(self.iter());
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        from.items().map(Self::from)
    }
}

impl<T: Image + Ord> Image for BTreeSet<T> {
    fn save(&self, to: &mut Saver) {
        to.items(self.iter());
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        let mut set = Self::new();
        set.extend(from.items::<T>()?);
        Ok(set)
    }
}

impl<K: Image + Ord, V: Image> Image for BTreeMap<K, V> {
    fn save(&self, to: &mut Saver) {
        self.len().save(to);
        for (key, value) in self {
            key.save(to);
            value.save(to);
        }
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        // `collect` would compile a sort for each pair of types.
        let mut map = Self::new();
        for _ in 0..from.count()? {
            map.insert(K::load(from)?, V::load(from)?);
        }
        Ok(map)
    }
}

macro_rules! tuple {
    ($($name:ident $index:tt),*) => {
        impl<$($name: Image),*> Image for ($($name,)*) {
            fn save(&self, to: &mut Saver) {
                $(self.$index.save(to);)*
            }

            fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
                Ok(($($name::load(from)?,)*))
            }
        }
    };
}

tuple!(A 0, B 1);
tuple!(A 0, B 1, C 2);
