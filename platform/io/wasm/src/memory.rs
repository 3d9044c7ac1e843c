//! A guest's memory as WASI calls see it: every access is checked and counted.

/// An address outside the guest's memory.
pub(crate) struct OutOfBounds;

pub(crate) struct Memory<'a> {
    bytes: &'a mut [u8],
    /// Bytes read or written so far.
    pub(crate) bytes_touched: u64,
}

impl<'a> Memory<'a> {
    pub(crate) const fn new(bytes: &'a mut [u8]) -> Self {
        Self {
            bytes,
            bytes_touched: 0,
        }
    }

    pub(crate) fn slice(&mut self, address: usize, length: usize) -> Result<&mut [u8], OutOfBounds> {
        let slice = self
            .bytes
            .get_mut(address..address.saturating_add(length))
            .ok_or(OutOfBounds)?;
        self.bytes_touched += length as u64;
        Ok(slice)
    }

    /// Reads an unsigned little-endian integer of `width` bytes, at most 8.
    pub(crate) fn read_uint(&mut self, address: usize, width: usize) -> Result<u64, OutOfBounds> {
        let mut bytes = [0; 8];
        bytes[..width].copy_from_slice(self.slice(address, width)?);
        Ok(u64::from_le_bytes(bytes))
    }

    pub(crate) fn write(&mut self, address: usize, bytes: &[u8]) -> Result<(), OutOfBounds> {
        self.slice(address, bytes.len())?.copy_from_slice(bytes);
        Ok(())
    }

    /// Writes a size or an address, which have 32 bits.
    pub(crate) fn write_size(&mut self, address: usize, size: usize) -> Result<(), OutOfBounds> {
        self.write(address, &(size as u32).to_le_bytes())
    }

    /// Fills the buffers of an array of `iovec` from `source`, and returns how many bytes they took.
    pub(crate) fn scatter(
        &mut self,
        array_address: usize,
        count: usize,
        source: &[u8],
    ) -> Result<usize, OutOfBounds> {
        let mut position = 0;
        for index in 0..count {
            let (address, capacity) = self.read_iovec(array_address, index)?;
            let end = source.len().min(position + capacity);
            self.write(address, &source[position..end])?;
            position = end;
        }
        Ok(position)
    }

    /// The address and length in one element of an array of `iovec`.
    pub(crate) fn read_iovec(
        &mut self,
        array_address: usize,
        index: usize,
    ) -> Result<(usize, usize), OutOfBounds> {
        // An `iovec` is a 4-byte address followed by a 4-byte length.
        let element = array_address + 8 * index;
        Ok((
            self.read_uint(element, 4)? as usize,
            self.read_uint(element + 4, 4)? as usize,
        ))
    }
}
