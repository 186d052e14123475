//! `#[derive(Image)]`. The trait is `quorate_consensus::image::Image`.

use std::collections::BTreeSet;

use proc_macro2::{TokenStream, TokenTree};
use quote::{ToTokens as _, format_ident, quote};
use syn::{Data, DeriveInput, Field, Fields, Ident, parse_macro_input, parse_quote};

/// Saves and loads all fields in their order. A field with `#[unsaved]` is not saved, and gets its
/// default value when it is loaded.
///
/// A struct with named fields and each variant of an enum begin with a hash of their names. So a
/// program whose types have other fields refuses the image and names the type.
#[proc_macro_derive(Image, attributes(unsaved))]
pub fn image(input: proc_macro::TokenStream) -> proc_macro::TokenStream {
    let input = parse_macro_input!(input as DeriveInput);
    expand(&input).unwrap_or_else(syn::Error::into_compile_error).into()
}

fn is_saved(field: &Field) -> bool {
    !field.attrs.iter().any(|attribute| attribute.path().is_ident("unsaved"))
}

fn mentions(tokens: TokenStream, names: &[&Ident]) -> bool {
    tokens.into_iter().any(|token| match token {
        TokenTree::Ident(ident) => names.contains(&&ident),
        TokenTree::Group(group) => mentions(group.stream(), names),
        _ => false,
    })
}

/// FNV-1a of a name and the names of its saved fields, folded to 16 bits.
fn layout(name: &Ident, fields: &Fields) -> u16 {
    let mut text = name.to_string();
    for field in fields.iter().filter(|field| is_saved(field)) {
        text.push(' ');
        text.extend(field.ident.iter().map(Ident::to_string));
    }
    let step = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    let hash = text.bytes().fold(0x811c_9dc5, step);
    (hash ^ (hash >> 16)) as u16
}

/// For a struct or a variant: the arm of a `match` that saves it, and the expression that loads it.
fn shape(path: &TokenStream, fields: &Fields, tag: Option<u16>) -> (TokenStream, TokenStream) {
    let image = quote!(::quorate_consensus::image::Image);
    let (mut patterns, mut saves, mut loads) = (Vec::new(), Vec::new(), Vec::new());
    saves.extend(tag.map(|tag| quote!(to.tag(#tag);)));
    for (index, (field, member)) in fields.iter().zip(fields.members()).enumerate() {
        let binding = format_ident!("field_{index}");
        if is_saved(field) {
            patterns.push(quote!(#member: ref #binding,));
            saves.push(quote!(#image::save(#binding, to);));
            loads.push(quote!(#member: #image::load(from)?,));
        } else {
            loads.push(quote!(#member: ::core::default::Default::default(),));
        }
    }
    (quote!(#path { #(#patterns)* .. } => { #(#saves)* }), quote!(#path { #(#loads)* }))
}

fn expand(input: &DeriveInput) -> syn::Result<TokenStream> {
    let (name, module) = (&input.ident, quote!(::quorate_consensus::image));
    let shapes: Vec<(TokenStream, &Ident, &Fields)> = match &input.data {
        Data::Struct(data) => vec![(quote!(Self), name, &data.fields)],
        Data::Enum(data) => {
            let variants = data.variants.iter().map(|variant| (&variant.ident, &variant.fields));
            variants.map(|(ident, fields)| (quote!(Self::#ident), ident, fields)).collect()
        }
        Data::Union(_) => return Err(syn::Error::new_spanned(name, "a union has no image")),
    };
    let parameters: Vec<&Ident> = input.generics.type_params().map(|it| &it.ident).collect();
    let mut generics = input.generics.clone();
    let tagged =
        !matches!(&input.data, Data::Struct(it) if matches!(it.fields, Fields::Unnamed(_)));
    let (mut saves, mut arms, mut only) = (Vec::new(), Vec::new(), None);
    let mut tags = BTreeSet::new();
    for (path, ident, fields) in &shapes {
        for Field { ty, .. } in fields.iter().filter(|field| is_saved(field)) {
            if mentions(ty.to_token_stream(), &parameters) {
                generics.make_where_clause().predicates.push(parse_quote!(#ty: #module::Image));
            }
        }
        let tag = layout(ident, fields);
        if !tags.insert(tag) {
            return Err(syn::Error::new_spanned(
                ident,
                "another variant has this hash; rename one",
            ));
        }
        let (save, load) = shape(path, fields, tagged.then_some(tag));
        saves.push(save);
        if tagged {
            arms.push(quote!(#tag => Ok(#load),));
        } else {
            only = Some(quote!(Ok(#load)));
        }
    }
    let load = only.unwrap_or_else(|| {
        let other = quote!(Err(#module::ImageError::Layout(::core::any::type_name::<Self>())));
        quote!(match from.tag()? { #(#arms)* _ => #other })
    });
    let (implementation, arguments, bounds) = generics.split_for_impl();
    Ok(quote! {
        #[automatically_derived]
        impl #implementation #module::Image for #name #arguments #bounds {
            #[allow(unused_variables)]
            fn save(&self, to: &mut #module::Saver) {
                match *self { #(#saves)* }
            }

            fn load(from: &mut #module::Loader<'_>) -> ::core::result::Result<Self, #module::ImageError> {
                #load
            }
        }
    })
}
